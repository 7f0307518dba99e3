/// Limits that both the configuration and the code that stores or enforces it depend on.
package enum GatewayLimits {
    package static let backends = 100_000
    package static let backendWeights = 1...1000
    /// The maximum number of DNS names among the backends of all upstreams.
    package static let dnsNames = 1_000
    /// The maximum number of Kubernetes Services among the backends of all upstreams.
    package static let kubernetesServices = 1_000
    /// The maximum number of host names with ACME certificates.
    package static let managedNames = 5_000
    /// The same limit below feature level 3.
    package static let legacyManagedNames = 500
    /// The maximum number of networks in `allow` or `deny`.
    package static let listedNetworks = 100_000
    /// The limit for `match.clients`. Up to this length, `allow` and `deny` cannot repeat a network.
    package static let shortListNetworks = 256
    package static let authMethodsPerRoute = 8
    package static let rateLimitsPerRoute = 64
    /// The length up to which a part's namesakes of required rate limits join a list that is not already longer.
    package static let legacyRateLimitsPerRoute = 8
    /// The number of limits with `concurrent` that can apply to one request.
    package static let concurrencyLimitsPerRequest: Int = 3
    /// The maximum length of the name of an upstream, a consumer (API client) or a cluster member.
    package static let nameBytes = 256
    /// The maximum length of the text that explains a backend's health status.
    package static let reasonBytes = 256
}
