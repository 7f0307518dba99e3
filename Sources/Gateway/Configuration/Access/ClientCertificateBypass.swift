import HTTP
import Model
import Posix
import TLS

extension Schema where Value == GatewayConfiguration {
    /// A route is served on all listeners by default, including those that lack another one's client certificates.
    var refusingClientCertificateBypasses: Schema {
        Schema(shape, write: write) { node, reader in
            guard let gateway = read(node, &reader) else { return nil }
            let bypasses: [ClientCertificateBypass] = ClientCertificateBypass.all(in: gateway)
            if bypasses.isEmpty { return gateway }
            // A part cannot see which hosts the other files name.
            let named: Set<HostPattern> = Set(
                gateway.routes.flatMap(\.hosts) + gateway.partGrants.flatMap(\.hosts)
                    + (reader.part == nil ? [] : bypasses.flatMap(\.hosts)))
            for (index, (route, source)) in zip(gateway.routes, node["routes"]?.listElements ?? []).enumerated() {
                guard let bypass = bypasses.first(where: { $0.exposes(route, besideRoutesFor: named) }) else {
                    continue
                }
                reader.inside(key: "routes") { reader in
                    reader.inside(index: index) { reader in
                        reader.report(since: .sixth, at: source.offset, bypass.message(about: route), bypass.hint)
                    }
                }
            }
            return gateway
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

    static func all(in gateway: GatewayConfiguration) -> [ClientCertificateBypass] {
        let serving: [Listener] = gateway.httpListeners.filter { listener in listener.redirectTo == nil }
        return serving.flatMap { secure in
            serving.compactMap { open -> ClientCertificateBypass? in
                let hosts: [HostPattern] = secure.certifiedClientHosts.filter { host in
                    open.name == secure.name ? host != .any : !open.certifiedClientHosts.contains { $0.includes(host) }
                }
                return hosts.isEmpty ? nil : ClientCertificateBypass(secure: secure, open: open, hosts: hosts)
            }
        }
    }

    /// A route for further hosts is the protected site only if no route names the protected host itself.
    func exposes(_ route: Route, besideRoutesFor named: Set<HostPattern>) -> Bool {
        let isServed: Bool = route.listeners.isEmpty || isByName && route.listeners.contains(secure.name)
        guard isServed, route.hasContent, route.behavior.accessLists.allSatisfy(\.clientSubjects.isEmpty) else {
            return false
        }
        return hosts.contains { host in
            route.hosts.contains { own in
                host.includes(own) ? !isByName : own.includes(host) && !named.contains(host)
            }
        }
    }

    private var isByName: Bool { open.name == secure.name }

    func message(about route: Route) -> String {
        "route \(route.label) needs a client certificate on the listener \(secure.name), but none "
            + (isByName ? "under another name than those in clientCertificates.hosts" : "on \(open.name)")
    }

    var hint: String {
        if isByName { return "give each of those hosts a route with host, or add clientSubjects: [\"*\"] to this one" }
        let redirect: String = open.tls == nil ? "redirectTo: \(quoted(secure.name)) to \(open.name), or " : ""
        return "add \(redirect)listeners: [\(quoted(secure.name))] to the route; if both should serve it, list both"
    }
}

extension Listener {
    fileprivate var certifiedClientHosts: [HostPattern] {
        guard let clients = tls?.settings.clientCertificates, clients.mode == .required else { return [] }
        if clients.hosts.isEmpty { return [.any] }
        return clients.hosts.map { host in host.hasPrefix("*.") ? .wildcard(String(host.dropFirst(2))) : .exact(host) }
    }
}

extension HostPattern {
    fileprivate func includes(_ other: HostPattern) -> Bool { self == .any || covers(other) }
}

extension Route {
    fileprivate var hasContent: Bool {
        switch action {
        case .upstream, .split, .files: true
        case .respond(let response): response.status < 300
        case .redirect: false
        }
    }
}
