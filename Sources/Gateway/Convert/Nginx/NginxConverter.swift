/// Turns the servers of nginx into listeners and routes.
struct NginxConverter {
    /// The block `http` or `stream`.
    private let context: Directive
    private let draft: Draft
    private let upstreams: NginxUpstreams

    static func convert(_ directives: [Directive], into draft: Draft) {
        // A site's file holds the contents of `http`.
        let http = Directive(enclosing: directives.flatMap { $0.name == "http" ? $0.used().children : [$0] })
        NginxConverter(http, draft).convertHTTP()
        for stream in http.all("stream") { NginxConverter(stream, draft).convertStream() }
        NginxTuning(draft: draft).account(for: http)
        draft.applyDefaults(.nginx)
    }

    private init(_ context: Directive, _ draft: Draft) {
        self.context = context.used()
        self.draft = draft
        upstreams = NginxUpstreams(context, draft)
    }

    private func convertHTTP() {
        for block in context.all("server") where Self.servesOnlyStatistics(block) { block.drop(Note.statistics) }
        let servers = virtualServers()
        for socket in NginxSocket.all(of: servers, draft) { socket.addHTTPListener() }
        NginxRealIP(scopes: servers.map(\.scope)).trustProxies(in: draft)
        let rules = servers.map { $0.clientCertificateRules + NginxServer($0.scope, upstreams, draft).rules }
        for choice in NginxServerOrder(servers).choices {
            draft.addRoutes(for: rules[choice.server], in: choice.match)
        }
        for server in servers {
            draft.showDefaultHosts(server.names.filter { $0 != "localhost" }, on: server.defaultFor)
        }
    }

    private func convertStream() {
        for socket in NginxSocket.all(of: virtualServers(), draft) {
            let stream = NginxStream(
                scope: socket.main.server.scope, port: socket.main.port, upstreams: upstreams, draft: draft)
            socket.addTCPListener(forwarding: stream.settings())
        }
    }

    private func virtualServers() -> [NginxVirtualServer] {
        let blocks = context.all("server").filter { $0.outcome == nil }
        return blocks.map { NginxVirtualServer(NginxScope(blocks: [context, $0.used()])) }
    }

    private static func servesOnlyStatistics(_ server: Directive) -> Bool {
        let locations = server.all("location")
        return !locations.isEmpty && server.all("root", "return").isEmpty
            && locations.allSatisfy { !$0.all("stub_status").isEmpty }
    }
}
