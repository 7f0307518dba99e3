/// An address and port with all servers that listen on it. It becomes one listener.
struct NginxSocket {
    /// The `listen` of the default server.
    let main: NginxListen
    private let listens: [NginxListen]
    /// The default server comes first.
    private let servers: [NginxVirtualServer]
    private let draft: Draft

    static func all(of servers: [NginxVirtualServer], _ draft: Draft) -> [NginxSocket] {
        let listens = servers.flatMap { NginxListen.all(of: $0, draft) }
        return listens.grouped { [$0.address, $0.port] }.map { NginxSocket($0, draft) }
    }

    private init(_ listens: [NginxListen], _ draft: Draft) {
        self.listens = listens
        self.draft = draft
        main = listens.first { $0.has("default_server") || $0.has("default") } ?? listens[0]
        servers = ([main] + listens).map(\.server).grouped { ObjectIdentifier($0) }.map { $0[0] }
    }

    private var hasTLS: Bool { listens.contains { $0.has("ssl") } || main.server.scope.isOn("ssl") }

    func addHTTPListener() {
        let hasTLS = hasTLS
        let scheme = hasTLS ? "https" : "http"
        let hasUsualPort = main.port == (hasTLS ? "443" : "80")
        let name = addListener(hasUsualPort ? scheme : "\(scheme)-\(main.port)", ["http2": http2])
        main.server.defaultFor.insert(name)
        for server in servers {
            server.listeners.insert(name)
            if hasTLS { server.listenersWithTLS.insert(name) }
        }
    }

    func addTCPListener(forwarding: Members) {
        for server in servers.dropFirst() {
            server.scope.block.fail("another server has this port; list the server names in its `forwardTo`")
        }
        _ = addListener("tcp-\(main.port)", forwarding)
    }

    private func addListener(_ name: String, _ more: Members) -> String {
        var settings = Members()
        if hasTLS { settings["tls"] = NginxListenerTLS(servers: servers, draft: draft).setting() }
        if let listen = listens.first(where: { $0.has("proxy_protocol") }) {
            settings["proxyProtocolFrom"] = NginxRealIP(scopes: servers.map(\.scope)).loadBalancers(for: listen.line)
        }
        let sources = [main.line] + servers.map(\.scope.block)
        let name = draft.addListener(
            name, port: main.port, addresses: [main.address], settings + more, sources: sources)
        if main.address == nil { convertAddressFamilies(of: name) }
        return name
    }

    /// nginx has a wildcard socket for each family, with servers of its own, whereas a listener has one for both.
    private func convertAddressFamilies(of name: String) {
        guard listens.contains(where: \.isIPv6) else { return draft.restrictToIPv4(listener: name) }
        if listens.contains(where: { $0.has("ipv6only=off") }) { return }
        for own in listens.grouped(by: { ObjectIdentifier($0.server) }) where Set(own.map(\.isIPv6)).count == 1 {
            let family = own[0].isIPv6 ? "IPv4" : "IPv6"
            own[0].line.report("this server now answers over \(family) too; check your firewall and access rules")
        }
    }

    private var http2: Setting? {
        let isOn = listens.contains { $0.has("http2") } || servers.contains { $0.scope.isOn("http2") }
        guard hasTLS else { return isOn ? true : nil }
        // With HTTP/2, browsers send many more requests at once than a limit for HTTP/1.1 expects.
        let mustStayOff = servers.contains { server in
            server.scope.last("http2", "limit_conn") != nil
                || server.scope.block.withDescendants.contains { $0.name == "limit_conn" }
        }
        return !isOn && mustStayOff ? false : nil
    }
}
