import Model
import Posix
import State
import TLS

/// The difference between the configuration in force and a proposed one.
package struct ConfigurationDifference: Sendable {
    package let configurations: Versions<GatewayConfiguration>
    /// The replicated state now, and as the change would leave it.
    package let states: Versions<ClusterState>
    /// The certificates of the listeners whose list of them changes, by the new name of the listener.
    package var certificates: [String: Versions<[CertificateSummary]>] = [:]
    var featureEndingWayBack: String?
    /// Whether the client may not have TLS files and sockets opened, so that `certificates` is empty.
    package var hasUnopenedFiles: Bool = false
    package let routing: RouteDifference
    let upstreams: Versions<[String: Upstream]>
    /// The upstreams that are new or edited.
    let changedUpstreams: [Upstream]
    private let router: any SampleRouter.Type
    private let steps: Int

    /// - Parameter steps: The `WorkBudget` for finding the changes of routes, and again for judging them.
    package init(
        _ configurations: Versions<GatewayConfiguration>, _ states: Versions<ClusterState>,
        router: any SampleRouter.Type, steps: Int? = nil
    ) {
        self.configurations = configurations
        self.states = states
        let steps: Int =
            steps ?? max(WorkBudget.steps(for: configurations.old), WorkBudget.steps(for: configurations.new))
        (self.router, self.steps) = (router, steps)
        routing = RouteDifference(RouteSurvey(configurations, router, steps: steps))
        let upstreams = configurations.map { configuration in
            Dictionary(configuration.upstreams.map { ($0.name, $0) }) { first, _ in first }
        }
        self.upstreams = upstreams
        changedUpstreams = configurations.new.upstreams.filter { upstreams.old[$0.name] != $0 }
    }

    var routes: [RouteChange] { routing.changes }

    func survey() -> RouteSurvey { RouteSurvey(configurations, router, steps: steps) }

    /// The same change without the routes that answer with a server error in front of others, or nil if there are none.
    var withoutMaintenancePages: ConfigurationDifference? {
        func isPage(_ route: Route) -> Bool { route.priority > 0 && route.errorStatus ?? 0 >= 500 }
        let files: [RoutesOfFile] = configurations.old.routesByFile + configurations.new.routesByFile
        guard files.contains(where: { file in file.routes.contains(where: isPage) }) else { return nil }
        let uncovered: Versions<GatewayConfiguration> = configurations.map { configuration in
            var result: GatewayConfiguration = configuration
            result.routes.removeAll(where: isPage)
            return result
        }
        return ConfigurationDifference(uncovered, states, router: router, steps: steps)
    }

    /// Whether two routes lead to the same files or backends, whatever their upstreams are called.
    func sharesBackends(_ route: Versions<Route>) -> Bool {
        let old: [String] = route.old.upstreams.flatMap { upstreams.old[$0]?.entries ?? [] }
        let new: [String] = route.new.upstreams.flatMap { upstreams.new[$0]?.entries ?? [] }
        return route.sharesContent || !Set(old).isDisjoint(with: new)
    }

    /// The listeners whose port stays open.
    package var listeners: [Versions<Listener>] {
        configurations.old.listeners.compactMap { listener in
            configurations.new.successor(of: listener).map { Versions(listener, $0) }
        }
    }

    /// The traffic that goes to other upstreams than before.
    var upstreamSwitches: [(subject: String, upstreams: Versions<[String]>)] {
        var switches: [(subject: String, upstreams: Versions<[String]>)] = []
        for change in routes where change.wasNamed {
            guard let old = change.old, let new = change.new, old.activeUpstreams != new.activeUpstreams else {
                continue
            }
            switches.append(("\(change.requests)", Versions(old.activeUpstreams, new.activeUpstreams)))
        }
        for listener in listeners where listener.differ(in: \.forwarding?.destination) {
            switches.append(("port \(listener.old.port)", listener.map { $0.forwarding?.upstreams ?? [] }))
        }
        for provider in authProviders where provider.differ(in: \.upstreams) {
            switches.append(("the auth provider \(provider.new.name)", provider.map(\.upstreams)))
        }
        return switches
    }

    /// The unedited upstreams that take over traffic. Their verdicts may be outdated, or missing without a check.
    var activatedUpstreams: [Upstream] {
        // The results of probes would show a part the backends of other files.
        if routes.contains(where: { $0.new?.isConfined == true }) { return [] }
        let takers: [String] = routes.filter { $0.old?.servesContent == true }.flatMap { $0.new?.activeUpstreams ?? [] }
        let unused: Set<String> = Set(takers).subtracting(configurations.old.routedUpstreams)
        return unused.union(upstreamSwitches.flatMap(\.upstreams.added)).sorted().compactMap { name in
            upstreams.differ(in: { $0[name] }) ? nil : upstreams.new[name]
        }
    }

    /// The auth providers that are edited.
    var authProviders: [Versions<AuthProvider>] {
        configurations.old.authProviders.compactMap { old in
            configurations.new.authProviders.first { $0.name == old.name && $0 != old }.map { Versions(old, $0) }
        }
    }
}

extension GatewayConfiguration {
    package static var empty: GatewayConfiguration { GatewayConfiguration(listeners: [], routes: [], upstreams: []) }

    /// Returns the listener that gets the clients of an earlier one, to whom its name means nothing.
    func successor(of listener: Listener) -> Listener? {
        let candidates = listeners.filter { $0.ports.contains(listener.port) }
        return candidates.first { $0.addresses == listener.addresses } ?? candidates.first { $0.name == listener.name }
            ?? candidates.first
    }
}

extension Route {
    fileprivate var activeUpstreams: [String] {
        guard case .split(let shares) = action else { return upstreams }
        return shares.filter { $0.weight > 0 }.map(\.upstream)
    }
}
