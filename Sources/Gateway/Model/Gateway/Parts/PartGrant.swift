import Posix

/// The resources that the main file allows one part to use. A part without a grant is trusted like the main file.
package struct PartGrant: Equatable, Sendable {
    package var name: String
    /// The hosts that the part's routes may name. `.any` allows only routes without a host.
    package var hosts: [HostPattern]
    /// The path prefixes below which the part may route, on each of `hosts`.
    package var paths: [String]
    package var backends: [IPNetwork]
    /// The Kubernetes namespaces whose Services the part may use as backends.
    package var namespaces: [String]
    package var secrets: [String]
    /// The names in the main file that the part may refer to.
    package var upstreams: [String]
    package var rateLimits: [String]
    package var policies: [String]
    /// The policies of the main file that apply to every route of the part, whatever the route says.
    package var requiredPolicies: [String]
    /// The environment variables that the part may read when an operator applies it.
    package var variables: [String]
    /// The check programs of the node file that the part may run against its backends.
    package var programs: [String]
    /// The end of the path of the directory to which the part's team can write. Only commands read it.
    package var directory: String?

    package init(
        name: String, hosts: [HostPattern], paths: [String], backends: [IPNetwork], namespaces: [String],
        secrets: [String], upstreams: [String], rateLimits: [String], policies: [String],
        requiredPolicies: [String] = [], variables: [String] = [], programs: [String] = [], directory: String? = nil
    ) {
        self.name = name
        self.hosts = hosts
        self.paths = paths
        self.backends = backends
        self.namespaces = namespaces
        self.secrets = secrets
        self.upstreams = upstreams
        self.rateLimits = rateLimits
        self.policies = policies
        self.requiredPolicies = requiredPolicies
        self.variables = variables
        self.programs = programs
        self.directory = directory
    }
}

extension Upstream {
    /// Returns whether the grant of the upstream's part, if there is one, covers a backend.
    package func permits(_ address: BackendAddress) -> Bool {
        guard let grantedNetworks else { return true }
        guard let ip = address.socketAddress?.ip else { return false }
        return grantedNetworks.contains { $0.contains(ip) }
    }
}
