import Posix

/// The ACME certificates and tls-alpn-01 challenges that handshakes look up. It changes in place, so that a new
/// certificate costs the same however many there are.
public final class ACMECertificateTable: Sendable {
    private let certificates = WorkerLock<[String: ServerCertificate]>([:])
    private let challenges = WorkerLock<[String: ACMEChallengeCertificate]>([:])

    public init() {}

    /// Sets or removes the certificate that was ordered for a host name or wildcard.
    public func setCertificate(_ certificate: ServerCertificate?, of name: String) {
        // The previous certificate is freed after the lock is released.
        _ = certificates.withLock { all in
            certificate.map { all.updateValue($0, forKey: name) } ?? all.removeValue(forKey: name)
        }
    }

    public func setChallenge(_ challenge: ACMEChallengeCertificate?, of name: String) {
        challenges.withLock { $0[name] = challenge }
    }

    var hasChallenges: Bool { challenges.withLock { !$0.isEmpty } }

    func challenge(of name: String) -> ACMEChallengeCertificate? { challenges.withLock { $0[name] } }

    /// Returns the newer of the name's own certificate and that of its wildcard, if that covers the name too.
    fileprivate func certificate(of name: String) -> ServerCertificate? {
        let wildcard = "*." + name
        let (own, shared) = certificates.withLock { ($0[name], $0[wildcard]) }
        guard let shared, shared.names.contains(name) else { return own }
        return own.flatMap { $0.expiry.seconds > shared.expiry.seconds ? $0 : nil } ?? shared
    }

    fileprivate var isEmpty: Bool { certificates.withLock { $0.isEmpty } }
}

/// The part of the ACME certificates that one listener serves.
public struct ListenerACMECertificates: Sendable {
    let table: ACMECertificateTable
    let orderedNames: [String]
    private let names: Set<String>

    public init(_ table: ACMECertificateTable, names: [String]) {
        self.table = table
        orderedNames = names
        self.names = Set(names)
    }

    /// - Parameter name: A lowercase host name or wildcard.
    func certificate(of name: String) -> ServerCertificate? { names.contains(name) ? table.certificate(of: name) : nil }

    /// Returns the certificate that covered a host before the listener changed from the host's own name to its wildcard,
    /// or back. Without it, clients would be refused until the new one is issued.
    func formerCertificate(of name: String, wildcard: String) -> ServerCertificate? {
        guard names.contains(name) || names.contains(wildcard) else { return nil }
        return table.certificate(of: name) ?? table.certificate(of: wildcard)
    }

    /// The default for unknown server names.
    var first: ServerCertificate? {
        if table.isEmpty { return nil }
        for name in orderedNames { if let certificate = table.certificate(of: name) { return certificate } }
        return nil
    }
}
