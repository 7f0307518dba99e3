import Model
import Posix

/// Tells whether two routes serve the same thing, however their backends and directories are written.
struct RouteContents {
    private let backends: [String: Set<BackendAddress>]

    init(_ gateway: GatewayConfiguration) {
        backends = Dictionary(
            gateway.upstreams.map { upstream in (upstream.name, Set(upstream.backends.map(\.address))) }
        ) { first, _ in first }
    }

    func areShared(by one: Route, and other: Route) -> Bool {
        if let own = one.files?.root, let others = other.files?.root, FileRootPolicy.overlap(own, others) {
            return true
        }
        return one.upstreams.contains { own in
            other.upstreams.contains { others in
                own == others || !backends[own, default: []].isDisjoint(with: backends[others, default: []])
            }
        }
    }
}
