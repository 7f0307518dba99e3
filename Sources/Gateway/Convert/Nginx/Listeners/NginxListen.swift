/// A `listen` directive of a server.
struct NginxListen {
    let server: NginxVirtualServer
    let line: Directive
    /// Nil stands for all addresses.
    let address: String?
    let port: String

    private static let parameters: String =
        "default default_server ssl http2 spdy proxy_protocol backlog bind deferred fastopen ipv6only rcvbuf sndbuf "
        + "reuseport so_keepalive accept_filter"

    static func all(of server: NginxVirtualServer, _ draft: Draft) -> [NginxListen] {
        let block = server.scope.block
        let lines = block.all("listen")
        if lines.isEmpty { return [NginxListen(server: server, line: block, address: nil, port: "80")] }
        return lines.converted { line in
            if line.arguments.contains("udp") { throw Unsupported("UDP is not proxied; see docs/cluster/addresses.md") }
            if line.arguments.contains("quic") || line.arguments.contains("http3") {
                line.report(Note.http3)
                return nil
            }
            try line.requireParameters(among: parameters)
            if let backlog = line.parameter("backlog").flatMap({ Int($0) }) {
                draft.raise(.backlog, to: backlog, from: line)
            }
            let endpoint = endpoint(of: line)
            return NginxListen(
                server: server, line: line, address: try endpoint.listenAddress(), port: endpoint.port ?? "80")
        }
    }

    static func endpoint(of line: Directive) -> Endpoint {
        let isPort = line.value.allSatisfy { $0.isNumber || $0 == "-" }
        return Endpoint(isPort ? ":" + line.value : line.value)
    }

    var isIPv6: Bool { line.value.hasPrefix("[") }

    func has(_ flag: String) -> Bool { line.arguments.contains(flag) }
}
