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

    /// The contact address of the account at the CA.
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
    /// The certificate profile to ask for, or nil for the CA's default.
    package var profile: String?
    /// The limit of the cluster's orders per hour, or nil for `defaultOrdersPerHour`.
    package var ordersPerHour: Int?
    /// Whether the routes' hosts get certificates even if they are not public names.
    package var includesPrivateHosts: Bool

    package init(
        email: String? = nil, directory: String? = nil, names: [String] = [], caFile: String? = nil,
        externalAccount: ExternalAccount? = nil, dns: DNSChallengeSettings? = nil, profile: String? = nil,
        ordersPerHour: Int? = nil, includesPrivateHosts: Bool = false
    ) {
        self.email = email
        self.directory = directory
        self.names = names
        self.caFile = caFile
        self.externalAccount = externalAccount
        self.dns = dns
        self.profile = profile
        self.ordersPerHour = ordersPerHour
        self.includesPrivateHosts = includesPrivateHosts
    }

    package static let defaultDirectory = "https://acme-v02.api.letsencrypt.org/directory"
    package static let defaultOrdersPerHour = 1_000

    package var effectiveDirectory: String { directory ?? Self.defaultDirectory }
}
