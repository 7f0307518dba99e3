import HTTP

/// The ACME server that issues a listener's certificates, and the names to certify.
package struct ACMESettings: Equatable, Sendable {
    /// The credentials that a CA issues to a customer for external account binding.
    package struct ExternalAccount: Equatable, Sendable {
        package var id: String
        /// The path of a file, present on every node, that holds the base64url-encoded HMAC key for ACME external
        /// account binding.
        package var key: String

        package init(id: String, key: String) {
            self.id = id
            self.key = key
        }
    }

    /// The contact address to which the CA sends notices such as expiry warnings.
    package var email: String?
    /// The directory URL of the ACME server, or nil for `defaultDirectory`.
    package var directory: String?
    /// The host names to certify. If the list is empty, the hosts of the listener's routes are used.
    package var names: [String]
    /// The path of a file with the CA certificates that verify the ACME server, or nil for the system's trust store.
    package var caFile: String?
    package var externalAccount: ExternalAccount?
    /// How to answer dns-01 challenges, or nil if the listeners answer the challenges themselves.
    package var dns: DNSChallengeSettings?

    package init(
        email: String? = nil, directory: String? = nil, names: [String] = [], caFile: String? = nil,
        externalAccount: ExternalAccount? = nil, dns: DNSChallengeSettings? = nil
    ) {
        self.email = email
        self.directory = directory
        self.names = names
        self.caFile = caFile
        self.externalAccount = externalAccount
        self.dns = dns
    }

    package static let defaultDirectory = "https://acme-v02.api.letsencrypt.org/directory"
}

/// A host name for which the cluster obtains a certificate, together with the ACME server that issues it.
package struct ACMEManagedName: Sendable {
    package var name: String
    package var directory: String
    package var settings: ACMESettings

    package init(name: String, directory: String, settings: ACMESettings) {
        self.name = name
        self.directory = directory
        self.settings = settings
    }
}

extension GatewayConfiguration {
    /// Returns the names for which the cluster obtains ACME certificates. If several listeners have the same name, the
    /// first listener's settings apply.
    ///
    /// The default ACME server is public, so it is never asked for names that are not public.
    package func managedNames() -> [ACMEManagedName] { Array(wantedNames().prefix(GatewayLimits.managedNames)) }

    /// Returns the names that would get ACME certificates if their number had no limit.
    package func wantedNames() -> [ACMEManagedName] {
        var seen: Set<String> = []
        var managed: [ACMEManagedName] = []
        for listener in listeners {
            guard let settings = listener.tls?.acme else { continue }
            let directory = settings.directory ?? ACMESettings.defaultDirectory
            for name in names(of: listener, settings) where seen.insert(name).inserted {
                managed.append(ACMEManagedName(name: name, directory: directory, settings: settings))
            }
        }
        return managed
    }

    /// Returns the host names for which a listener gets ACME certificates.
    package func names(of listener: Listener, _ settings: ACMESettings) -> [String] {
        if !settings.names.isEmpty {
            return settings.directory == nil ? settings.names.filter(Self.isPublicName) : settings.names
        }
        let hosts = routes.lazy.filter { $0.listeners.isEmpty || $0.listeners.contains(listener.name) }.flatMap(\.hosts)
        return Set(hosts.compactMap(\.exactName).filter(Self.isPublicName)).sorted()
    }

    /// Returns true if the name can be registered in the public DNS, unlike special-use and private names (RFC 6761,
    /// RFC 2606, RFC 8375).
    static func isPublicName(_ name: String) -> Bool {
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        guard labels.count > 1, let last = labels.last, !name.contains("_") else { return false }
        let reserved: Set<Substring> = [
            "alt", "arpa", "corp", "example", "home", "internal", "invalid", "lan", "local", "localdomain", "localhost",
            "onion", "private", "test",
        ]
        let examples: Set<String> = ["example.com", "example.net", "example.org"]
        return !reserved.contains(last) && !examples.contains(labels.suffix(2).joined(separator: "."))
    }

    /// The ACME challenge types that the configured listeners can respond to, in order of preference.
    package var supportedChallenges: [ACMEChallenge.Kind] {
        var kinds: [ACMEChallenge.Kind] = []
        if httpListeners.contains(where: { $0.tls == nil && $0.proxyProtocolSources.isEmpty }) { kinds.append(.http) }
        if listeners.contains(where: { $0.tls?.acme != nil && $0.proxyProtocolSources.isEmpty }) { kinds.append(.tls) }
        return kinds
    }
}

extension HostPattern {
    /// The host name that this pattern matches exactly, or nil for wildcards and IP addresses.
    fileprivate var exactName: String? {
        if case .exact(let name) = self, isHostName(name[...]) { return name }
        return nil
    }
}
