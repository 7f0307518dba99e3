import HTTP

/// An order's options besides the name. A certificate or order with other options is replaced.
package struct ACMEOrderOptions: Equatable, Sendable {
    /// Whether the certificate of a wildcard such as `*.example.org` also covers `example.org`.
    package var includesApex: Bool
    package var profile: String?

    package init(includesApex: Bool = false, profile: String? = nil) {
        self.includesApex = includesApex
        self.profile = profile
    }
}

/// A host name or wildcard for which the cluster obtains a certificate, together with the ACME server that issues it.
package struct ACMEManagedName: Sendable {
    package var name: String
    package var directory: String
    package var settings: ACMESettings
    package var includesApex: Bool

    package init(name: String, directory: String, settings: ACMESettings, includesApex: Bool = false) {
        self.name = name
        self.directory = directory
        self.settings = settings
        self.includesApex = includesApex
    }

    package var options: ACMEOrderOptions { ACMEOrderOptions(includesApex: includesApex, profile: settings.profile) }

    /// The domain by which CAs limit orders. This is an estimate, because it knows only the common public suffixes.
    package var registeredDomain: String {
        let labels = name.split(separator: ".")
        let secondLevels: Set<Substring> = ["ac", "co", "com", "edu", "go", "gov", "ne", "net", "or", "org"]
        let hasLongSuffix =
            labels.count > 2 && labels[labels.count - 1].count == 2 && secondLevels.contains(labels[labels.count - 2])
        return labels.suffix(hasLongSuffix ? 3 : 2).joined(separator: ".")
    }

    /// The names that the certificate covers.
    package var identifiers: [String] { includesApex ? [name, String(name.dropFirst(2))] : [name] }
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
            guard let own = listener.tls?.acme else { continue }
            let settings = withSharedAccount(own)
            let names = names(of: listener, own).filter { seen.insert($0).inserted }
            let apexes = Set(names.filter { $0.hasPrefix("*.") }.map { String($0.dropFirst(2)) }).intersection(names)
            for name in names where !apexes.contains(name) {
                managed.append(
                    ACMEManagedName(
                        name: name, directory: own.effectiveDirectory, settings: settings,
                        includesApex: name.hasPrefix("*.") && apexes.contains(String(name.dropFirst(2)))))
            }
        }
        return managed
    }

    /// The cluster has one account at each ACME server, so the first listener that sets an account's key decides it.
    package func withSharedAccount(_ settings: ACMESettings) -> ACMESettings {
        let sharing = listeners.compactMap(\.tls?.acme).filter { $0.effectiveDirectory == settings.effectiveDirectory }
        var shared = settings
        shared.email = sharing.compactMap(\.email).first
        shared.externalAccount = sharing.compactMap(\.externalAccount).first
        return shared
    }

    /// Returns the host names and wildcards for which a listener gets ACME certificates.
    package func names(of listener: Listener, _ settings: ACMESettings) -> [String] {
        if !settings.names.isEmpty {
            return settings.directory == nil ? settings.names.filter(Self.isPublicName) : settings.names
        }
        func isEligible(_ name: String) -> Bool {
            settings.includesPrivateHosts ? name.contains(".") && !name.contains("_") : Self.isPublicName(name)
        }
        let hosts = routes(of: listener).flatMap(\.hosts)
        let exact = Set(hosts.compactMap(\.exactName).filter(isEligible))
        if settings.dns == nil { return exact.sorted() }
        let wildcards = Set(hosts.compactMap(\.wildcardName).filter(isEligible))
        return wildcards.union(exact.filter { !wildcards.contains("*" + $0.drop { $0 != "." }) }).sorted()
    }

    package func routes(of listener: Listener) -> [Route] {
        routes.filter { $0.listeners.isEmpty || $0.listeners.contains(listener.name) }
    }

    /// Returns true if the name can be registered in the public DNS, unlike special-use and private names (RFC 6761,
    /// RFC 2606, RFC 8375).
    package static func isPublicName(_ name: String) -> Bool {
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        guard labels.count > 1, let last = labels.last, !name.contains("_") else { return false }
        let reserved: Set<Substring> = [
            "alt", "arpa", "corp", "example", "home", "internal", "invalid", "lan", "local", "localdomain", "localhost",
            "onion", "private", "test",
        ]
        let examples: Set<String> = ["example.com", "example.net", "example.org"]
        return !reserved.contains(last) && !examples.contains(labels.suffix(2).joined(separator: "."))
    }

    /// The ACME challenge types that the configured listeners can respond to, in order of preference. A listener with
    /// the PROXY protocol comes last, because the ACME server reaches it only through a load balancer.
    package var supportedChallenges: [ACMEChallenge.Kind] {
        let offers: [(kind: ACMEChallenge.Kind, listeners: [Listener])] = [
            (.http, httpListeners.filter { $0.tls == nil }), (.tls, listeners.filter { $0.tls?.acme != nil }),
        ]
        let direct = offers.filter { $0.listeners.contains(where: \.proxyProtocolSources.isEmpty) }.map(\.kind)
        return direct + offers.filter { !$0.listeners.isEmpty && !direct.contains($0.kind) }.map(\.kind)
    }
}

extension HostPattern {
    /// The host name that this pattern matches exactly, or nil for wildcards and IP addresses.
    package var exactName: String? {
        if case .exact(let name) = self, isHostName(name[...]) { return name }
        return nil
    }

    var wildcardName: String? {
        if case .wildcard(let suffix) = self, isHostName(suffix[...]), suffix.contains(".") { return description }
        return nil
    }
}
