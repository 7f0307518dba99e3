import HTTP
import Posix

/// The settings of `gwnode proxy`, and the equivalent node file and gateway file.
package struct ProxyCommandConfiguration: Sendable {
    /// The address to listen on. An unspecified IP address means all addresses of this machine.
    package var listen: SocketAddress
    package var backends: [HostPort]
    package var admin: SocketAddress
    package var raft: SocketAddress
    /// Whether connections are forwarded as they are, instead of as HTTP requests.
    package var isTCP: Bool

    package init(
        listen: SocketAddress, backends: [HostPort], admin: SocketAddress, raft: SocketAddress, isTCP: Bool = false
    ) {
        self.listen = listen
        self.backends = backends
        self.admin = admin
        self.raft = raft
        self.isTCP = isTCP
    }

    /// The address at which a client on this machine reaches the proxy.
    package var clientAddress: SocketAddress {
        listen.ip.isUnspecified ? SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: listen.port) : listen
    }

    /// The names of the two configuration files, which are written to the same directory.
    package static let (nodeFileName, gatewayFileName) = ("node.json5", "gateway.json5")

    private var listenerName: String { isTCP ? "tcp" : "web" }

    package var nodeFile: String {
        let listenLine = listen.ip.isUnspecified ? "" : "\n    listen: { \(listenerName): \"\(listen)\" },"
        return """
            // This machine: its name, its addresses and its data. Start it with `gwnode run --config \(Self.nodeFileName)`.
            {
                cluster: "proxy",
                node: { id: 1, name: "gw1" },
                dataDirectory: "data",\(listenLine)

                // The dashboard and the admin API. `gwnode status` connects here.
                admin: "\(admin)",

                // A single node. A cluster of three survives the failure of one: give each machine a file like this with its
                // own `node`, and list all three peers in each file, with addresses that the others can reach.
                peers: [{ id: 1, name: "gw1", raft: "\(raft)", admin: "\(admin)" }],

                // Used at the first start. Later, apply changes with `gwnode config apply \(Self.gatewayFileName)`.
                gatewayFile: "\(Self.gatewayFileName)",
            }

            """
    }

    package var gatewayFile: String {
        let list = backends.map { "                { address: \"\($0)\" }," }.joined(separator: "\n")
        let (forwarding, routes) =
            isTCP ? (", forwardTo: \"app\"", "") : ("", "\n    routes: [{ path: \"/\", upstream: \"app\" }],")
        return """
            // Listeners, routes and backends, the same for all nodes of a cluster. `gwnode reference` lists all keys.
            {
                listeners: [{ name: "\(listenerName)", port: \(listen.port)\(forwarding) }],\(routes)
                upstreams: [
                    {
                        name: "app",
                        backends: [
            \(list)
                        ],
                    },
                ],
            }

            """
    }
}
