import TLS

/// The kinds of backend with which a TLS handshake must fail.
enum BadTLSBackend: String, CaseIterable {
    case expired, early, otherName, selfSigned, stranger, plain, closing, silent

    /// Starts a backend that would be valid for `name` except for this one defect. Its files are in the directory of
    /// `pki`.
    func backend(_ pki: TestPKI, for name: String) throws -> TestBackend {
        switch self {
        case .expired: try pki.issue(rawValue, for: [name], days: -3)
        case .early: try pki.issue(rawValue, for: [name], startingInDays: 3)
        case .otherName: try pki.issue(rawValue, for: ["other.test"])
        case .selfSigned: try pki.issueSelfSigned(rawValue, for: name)
        case .stranger: return try TestBackend(named: rawValue, tls: try TestPKI([name]).server())
        case .plain:
            return try TestBackend { socket, _ in
                _ = try socket.readBytes(count: 1)
                try socket.send("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
                _ = try socket.readToEnd()
            }
        case .closing: return try TestBackend { _, _ in }
        case .silent: return try TestBackend { socket, _ in _ = try socket.readToEnd() }
        }
        return try TestBackend(
            named: rawValue, tls: try pki.server { $0.certificates = [pki.pair(rawValue)] })
    }

    /// The text that the gateway's error message must contain.
    var expectedReason: String {
        switch self {
        case .expired: "its certificate expired on 20"
        case .early: "its certificate is not valid before 20"
        case .otherName: "its certificate is not for api.test, but for other.test"
        case .selfSigned: "its certificate is self-signed, and not in tls.authority"
        case .stranger: "its certificate is from an unknown CA"
        case .plain: "it does not speak TLS"
        case .closing: "it closed the connection during the TLS handshake"
        case .silent: "the TLS handshake timed out"
        }
    }
}
