import Model
import Posix

/// The two kinds of objects that gwnode reads from the Kubernetes API.
package enum KubernetesResource: String, Sendable {
    case endpointSlices = "EndpointSlice"
    /// Services are needed only to find the name of a port that the gateway file gives by number.
    case services = "Service"
}

/// The fields that gwnode uses of an EndpointSlice or a Service.
package struct KubernetesObject: Equatable, Sendable {
    /// The limit that the API enforces too.
    private static let maxEndpoints = 1_000

    /// The name of the Service that the object is or belongs to.
    let service: String
    /// The TCP ports by name, which may be empty. Those of an EndpointSlice are the ports of its pods.
    private(set) var ports: [String: UInt16] = [:]
    private(set) var ready: [IPAddress] = []
    /// The endpoints that are terminating but still pass their readiness probes.
    private(set) var terminating: [IPAddress] = []
    private(set) var hasHostNames = false

    /// Returns nil for an object that belongs to no Service.
    init?(_ json: JSONValue, of resource: KubernetesResource) {
        let (name, ports) =
            switch resource {
            case .endpointSlices: (json["metadata"]?["labels"]?["kubernetes.io/service-name"], json["ports"])
            case .services: (json["metadata"]?["name"], json["spec"]?["ports"])
            }
        guard let name = name?.string else { return nil }
        service = name
        for port in ports?.elements ?? [] where port["protocol"]?.string ?? "TCP" == "TCP" {
            guard case .number(let literal) = port["port"], let number = UInt16(literal), number > 0 else { continue }
            self.ports[port["name"]?.string ?? ""] = number
        }
        hasHostNames = json["addressType"]?.string == "FQDN"
        for endpoint in (json["endpoints"]?.elements ?? []).prefix(Self.maxEndpoints) { add(endpoint) }
    }

    /// The API defines only the first address of an endpoint, and an absent `ready` or `serving` as true.
    private mutating func add(_ endpoint: JSONValue) {
        guard let ip = endpoint["addresses"]?.elements.first?.string.flatMap({ IPAddress($0) }), !ip.isUnspecified,
            !ip.isMulticast
        else { return }
        let conditions = endpoint["conditions"]
        if conditions?["terminating"] == .boolean(true) {
            if conditions?["serving"] != .boolean(false) { terminating.append(ip) }
        } else if conditions?["ready"] != .boolean(false) {
            ready.append(ip)
        }
    }
}

/// The addresses that get the requests for one port of a Service.
package struct KubernetesServiceAddresses: Equatable, Sendable {
    package private(set) var addresses: Set<SocketAddress> = []
    /// Why there are no addresses, if that is probably a mistake in the gateway file.
    package private(set) var problem: String?

    /// - Parameter service: The Service itself, which only a port number needs.
    package init(_ port: KubernetesServicePort.Port, slices: [KubernetesObject], service: KubernetesObject?) {
        do throws(KubernetesError) {
            guard !slices.isEmpty else { throw KubernetesError("does not exist, or has no EndpointSlices") }
            if slices.allSatisfy(\.hasHostNames) {
                throw KubernetesError("has host names as endpoints; list them as backends instead")
            }
            // The slice of a Service without pods has no ports.
            let names = Set(slices.flatMap(\.ports.keys))
            if names.isEmpty, slices.allSatisfy({ $0.ready.isEmpty }) { return }
            let name = try Self.name(of: port, among: names, service)
            addresses = Self.addresses(\.ready, in: slices, port: name)
            if addresses.isEmpty { addresses = Self.addresses(\.terminating, in: slices, port: name) }
        } catch { problem = error.description }
    }

    private static func name(
        of port: KubernetesServicePort.Port, among names: Set<String>, _ service: KubernetesObject?
    )
        throws(KubernetesError) -> String
    {
        func list(_ ports: [String]) -> String { printable(ports.sorted().prefix(8).joined(separator: ", ")) }
        guard !names.isEmpty else { throw KubernetesError("has no TCP port") }
        switch port {
        case .only:
            if names.count == 1, let name = names.first { return name }
            throw KubernetesError("has several ports; name one of \(list(Array(names)))")
        case .name(let name):
            if names.contains(name) { return name }
            throw KubernetesError(
                names == [""]
                    ? "has only a port without a name; leave out the port"
                    : "has no TCP port of this name; use one of \(list(Array(names)))")
        case .number(let number):
            guard let service else { throw KubernetesError("does not exist") }
            if let name = service.ports.first(where: { $0.value == number })?.key { return name }
            throw KubernetesError(
                "has no TCP port of this number; use one of \(list(service.ports.values.map(\.description)))")
        }
    }

    /// A dual-stack Service lists each pod in both families, so only one is used.
    private static func addresses(
        _ endpoints: KeyPath<KubernetesObject, [IPAddress]>, in slices: [KubernetesObject], port name: String
    ) -> Set<SocketAddress> {
        let all = slices.flatMap { slice -> [SocketAddress] in
            guard let port = slice.ports[name] else { return [] }
            return slice[keyPath: endpoints].map { SocketAddress(ip: $0, port: port) }
        }
        let ipv4 = all.filter(\.ip.isIPv4)
        return Set(ipv4.isEmpty ? all : ipv4)
    }
}
