import Gateway
import TLS

/// The kinds of backend with which a TLS handshake must fail.
enum BadTLSBackend: String, CaseIterable {
    case expired, early, otherName, selfSigned, stranger, plain, closing, silent

    /// Starts a backend that would be valid for `name` except for this one defect. Its files are in the directory of
    /// `pki`.
    func backend(_ secrets: TestPKI, for name: String) throws -> TestBackend {
        switch self {
        case .expired: try secrets.issue(rawValue, for: [name], days: -3)
        case .early: try secrets.issue(rawValue, for: [name], startingInDays: 3)
        case .otherName: try secrets.issue(rawValue, for: ["other.test"])
        case .selfSigned: try secrets.signItself(rawValue, for: name)
        case .stranger: return try TestBackend(named: rawValue, secured: try TestPKI([name]).server())
        case .plain:
            return try TestBackend { wire, _ in
                _ = try wire.bytes(count: 1)
                try wire.send("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
                _ = try wire.rest()
            }
        case .closing: return try TestBackend { _, _ in }
        case .silent: return try TestBackend { wire, _ in _ = try wire.rest() }
        }
        return try TestBackend(
            named: rawValue, secured: try secrets.server { $0.certificates = [secrets.pair(rawValue)] })
    }

    /// The text that the gateway's error message must contain.
    var reason: String {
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
