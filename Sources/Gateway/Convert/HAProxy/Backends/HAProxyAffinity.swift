/// Finds backends that send a client to the same machine, because each upstream chooses on its own.
enum HAProxyAffinity {
    static func reportShared(among backends: [ProxySection]) {
        let balanced = backends.filter { $0.servers.count > 1 || !$0.section.all("server-template").isEmpty }
        for backend in sharing(cookies, among: balanced) {
            backend.section.report(
                "backends no longer share their cookie, so a client may reach another machine in each; if they need "
                    + "the same session, lead their routes to one upstream, or let the machines share sessions")
        }
        for backend in sharing(hashedMachines, among: balanced) {
            backend.section.report(
                "the hash depends on the servers' ports, so a client may reach another machine in each backend")
        }
    }

    /// Returns the backends that have a key in common with another.
    private static func sharing(_ keys: (ProxySection) -> Set<String>, among backends: [ProxySection]) -> [ProxySection]
    {
        var counts: [String: Int] = [:]
        for key in backends.flatMap(keys) { counts[key, default: 0] += 1 }
        return backends.filter { backend in keys(backend).contains { counts[$0] != 1 } }
    }

    private static func cookies(of backend: ProxySection) -> Set<String> {
        guard backend.isHTTP, let cookie = backend.last("cookie") else { return [] }
        let isDynamic = cookie.arguments.contains("dynamic")
        let values = backend.servers.compactMap { isDynamic ? address(of: $0) : $0.argument(after: "cookie") }
        return Set(values.map { "\(cookie.value)=\($0)" })
    }

    private static func hashedMachines(of backend: ProxySection) -> Set<String> {
        let algorithm = backend.last("balance")?.arguments
        guard algorithm == ["source"] || algorithm == ["hash", "src"] else { return [] }
        let hosts = backend.servers.compactMap(address).map { Endpoint(haproxy: $0).host }
        return [hosts.joined(separator: " ")]
    }

    private static func address(of server: Directive) -> String? {
        server.arguments.dropFirst(server.name == "server" ? 1 : 2).first
    }
}
