import HTTP
import Model
import Posix
import TLS

extension GatewayConfiguration {
    /// A route is served on all listeners by default, including those that lack another one's client certificates.
    var clientCertificateBypasses: [EvadedAccessRule] {
        let bypasses: [ClientCertificateBypass] = ClientCertificateBypass.all(in: self)
        if bypasses.isEmpty { return [] }
        // A file cannot see the routes that other files have for a host.
        let isPart: Bool = routes.contains { route in route.part != nil }
        let foreign: [HostPattern] = isPart ? bypasses.flatMap(\.hosts) : partGrants.flatMap(\.hosts)
        let sites: [HostPattern: [Route]] = Dictionary(
            grouping: routes.flatMap { route in route.hosts.map { host in (host, route) } }, by: \.0
        ).mapValues { pairs in pairs.map(\.1) }
        return routes.enumerated().compactMap { index, route -> EvadedAccessRule? in
            for bypass in bypasses {
                guard let hint = bypass.hint(ifExposing: route, sites: sites, foreign: foreign) else { continue }
                return EvadedAccessRule(route: index, message: bypass.message(about: route), hint: hint)
            }
            return nil
        }
    }
}

/// Hosts that need a client certificate on one listener, and none on another. If both are the same listener, the way
/// around the certificate is another name.
private struct ClientCertificateBypass {
    let secure: Listener
    let open: Listener
    /// Here `.any` stands for all hosts.
    let hosts: [HostPattern]
    let contents: RouteContents

    static func all(in gateway: GatewayConfiguration) -> [ClientCertificateBypass] {
        let serving: [Listener] = gateway.httpListeners.filter { listener in listener.redirectTo == nil }
        return serving.flatMap { secure in
            serving.compactMap { open -> ClientCertificateBypass? in
                let hosts: [HostPattern] = secure.certifiedClientHosts.filter { host in
                    open.name == secure.name ? host != .any : !open.certifiedClientHosts.contains { $0.includes(host) }
                }
                return hosts.isEmpty
                    ? nil
                    : ClientCertificateBypass(
                        secure: secure, open: open, hosts: hosts, contents: RouteContents(gateway))
            }
        }
    }

    /// Returns the correction if the route serves a protected host without a certificate, and otherwise nil.
    ///
    /// - Parameter sites: The routes that name each host.
    func hint(ifExposing route: Route, sites: [HostPattern: [Route]], foreign: [HostPattern]) -> String? {
        guard route.listeners.isEmpty || isByName && route.isServed(on: secure), route.hasContent,
            route.behavior.accessLists.allSatisfy(\.clientSubjects.isEmpty)
        else { return nil }
        let redirect: String = open.tls == nil ? "add redirectTo: \(quoted(secure.name)) to \(open.name), or " : ""
        if !isByName, hosts.contains(where: { host in route.hosts.contains(where: host.includes) }) {
            return "\(redirect)give the route clientSubjects: [\"*\"], or name its listeners"
        }
        let exposed: HostPattern? = hosts.first { host in
            route.hosts.contains { own in own != host && own.includes(host) } && !foreign.contains(host)
                && standsIn(route, for: sites[host] ?? [])
        }
        return exposed.map { host in
            "\(redirect)give \(host) a route for all listeners, with host: \(quoted("\(host)")) and clientSubjects: [\"*\"]"
        }
    }

    /// Whether a route for further hosts is the protected site itself, or serves the site where its own routes do not.
    private func standsIn(_ route: Route, for site: [Route]) -> Bool {
        guard site.contains(where: \.hasContent) else { return true }
        let isCovered: Bool = site.contains { own in
            own.isServed(on: open) && own.paths.contains("/") && own.pathType == .prefix && own.match == .all
        }
        return !isByName && !isCovered
            && site.contains { own in contents.areShared(by: own, and: route) }
    }

    private var isByName: Bool { open.name == secure.name }

    func message(about route: Route) -> String {
        "route \(route.label) needs a client certificate on the listener \(secure.name), but none "
            + (isByName ? "under another name than those in clientCertificates.hosts" : "on \(open.name)")
    }
}

extension Listener {
    fileprivate var certifiedClientHosts: [HostPattern] {
        guard let clients = tls?.settings.clientCertificates, clients.mode == .required else { return [] }
        if clients.hosts.isEmpty { return [.any] }
        return clients.hosts.map { host in host.hasPrefix("*.") ? .wildcard(String(host.dropFirst(2))) : .exact(host) }
    }
}

extension Route {
    fileprivate func isServed(on listener: Listener) -> Bool { listeners.isEmpty || listeners.contains(listener.name) }

    fileprivate var hasContent: Bool {
        switch action {
        case .upstream, .split, .files: true
        case .respond(let response): response.status < 300
        case .redirect: false
        }
    }
}
