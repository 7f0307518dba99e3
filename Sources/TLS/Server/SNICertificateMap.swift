/// Selects a certificate by the server name that a client sends as SNI (RFC 6066, section 3; RFC 6125, section 6.4.3).
public struct SNICertificateMap: Sendable {
    private var exact: [String: Int] = [:]
    /// The certificate indices of wildcard names, keyed by the part after `*.`.
    private var wildcards: [String: Int] = [:]

    public init() {}

    /// Registers the names of the certificate at `index`. If several certificates have a name, the first one wins.
    public mutating func add(_ names: [String], index: Int) {
        for name in names.map({ $0.lowercased() }) {
            if name.hasPrefix("*.") {
                let suffix = String(name.dropFirst(2))
                if wildcards[suffix] == nil { wildcards[suffix] = index }
            } else if exact[name] == nil {
                exact[name] = index
            }
        }
    }

    /// Returns the index of the certificate for a server name. An exact match wins over a wildcard, which matches
    /// exactly one label.
    public func certificate(for name: String) -> Int? {
        let name = Self.normalized(name)
        return exact[name] ?? Self.parent(of: name).flatMap { wildcards[$0] }
    }

    enum Match {
        case listed(index: Int)
        case acme(ServerCertificate)
    }

    /// Selects among these certificates and those from ACME. At equal precision, these win.
    func match(_ name: String, or acme: ListenerACMECertificates?) -> Match? {
        guard let acme else { return certificate(for: name).map(Match.listed) }
        let name = Self.normalized(name)
        if let index = exact[name] { return .listed(index: index) }
        if let certificate = acme.certificate(of: name) { return .acme(certificate) }
        guard let parent = Self.parent(of: name) else { return nil }
        if let index = wildcards[parent] { return .listed(index: index) }
        let wildcard = "*." + parent
        return (acme.certificate(of: wildcard) ?? acme.formerCertificate(of: name, wildcard: wildcard)).map(Match.acme)
    }

    static func normalized(_ name: String) -> String {
        var name = name.lowercased()
        if name.hasSuffix(".") { name.removeLast() }
        return name
    }

    private static func parent(of name: String) -> String? {
        guard let dot = name.firstIndex(of: "."), dot != name.startIndex else { return nil }
        return String(name[name.index(after: dot)...])
    }
}
