import HTTP
import Model
import Posix

/// The addresses and file paths of the demo's three nodes and three sample backends. All ports are offsets from a base
/// port.
package struct DemoPortsAndPaths {
    static let nodeCount = 3
    static let backendCount = 3
    package static let defaultBasePort: UInt16 = 8080
    /// The valid base ports. The highest port that the demo uses is the base port plus 33.
    static let basePorts = 1024...65_502

    let directory: String
    let basePort: UInt16

    package init(directory: String, basePort: UInt16 = DemoPortsAndPaths.defaultBasePort) {
        self.directory = directory
        self.basePort = basePort
    }

    var virtualAddress: SocketAddress { SocketAddress(ip: IPAddress("127.0.0.100")!, port: basePort) }
    func proxy(_ node: Int) -> SocketAddress { loopback(node) }
    func admin(_ node: Int) -> SocketAddress { loopback(10 + node) }
    func raft(_ node: Int) -> SocketAddress { loopback(20 + node) }
    func backend(_ number: Int) -> SocketAddress { loopback(30 + number) }
    func configuration(_ node: Int) -> String { "\(directory)/gw\(node).json5" }
    func log(_ node: Int) -> String { "\(directory)/gw\(node).log" }

    var admins: [SocketAddress] { (1...DemoPortsAndPaths.nodeCount).map(admin) }
    var client: ClusterAdminClient { ClusterAdminClient(addresses: admins.map { .tcp(HostPort($0)) }) }

    private func loopback(_ offset: Int) -> SocketAddress {
        SocketAddress(ip: IPAddress("127.0.0.1")!, port: basePort + UInt16(offset))
    }

    /// Every address that the demo's processes will listen on.
    var addresses: [SocketAddress] {
        [virtualAddress] + (1...DemoPortsAndPaths.nodeCount).flatMap { [proxy($0), admin($0), raft($0)] }
            + (1...DemoPortsAndPaths.backendCount).map(backend)
    }

    /// Tries to bind each of the demo's addresses. Returns the first error, or nil if all are free.
    static func occupiedAddress(basePort: UInt16) -> SystemError? {
        for address in DemoPortsAndPaths(directory: "", basePort: basePort).addresses {
            do throws(SystemError) { _ = try Socket.listen(on: address) } catch { return error }
        }
        return nil
    }

    /// Writes the demo's configuration files. Files of an earlier demo in the same directory are overwritten, but its
    /// data is kept.
    func writeFiles() throws(DemoError) {
        do throws(SystemError) {
            try makeDirectories(directory)
            try replaceFile("\(directory)/gateway.json5", with: Array(gatewayFile.utf8), mode: 0o644)
            for node in 1...Self.nodeCount {
                try replaceFile(configuration(node), with: Array(nodeFile(node).utf8), mode: 0o644)
            }
        } catch {
            throw DemoError("\(error); \(error.hint)")
        }
    }

    /// With the default base port, the generated files are identical to those in `cluster-configs/three-node`.
    package func nodeFile(_ node: Int) -> String {
        let peers = (1...Self.nodeCount).map { peer in
            "        { id: \(peer), name: \"gw\(peer)\", raft: \"\(raft(peer))\", admin: \"\(admin(peer))\" },\n"
        }
        return """
            // Node gw\(node) of three on this machine. The three files differ only in `node`, `dataDirectory`, `listen` and `admin`.
            {
                cluster: "three-node",
                node: { id: \(node), name: "gw\(node)" },
                dataDirectory: "data/gw\(node)",

                // For private keys of ACME certificates. Nodes on one machine can share the file.
                encryptionKey: "data/encryption.key",

                // This node's own address for clients, next to the virtual address.
                listen: { web: "\(proxy(node))" },

                // The dashboard and the admin API.
                admin: "\(admin(node))",

                peers: [
            \(peers.joined())    ],

                // Only the leader listens on the virtual address. "loopback" works on a single machine and needs no privileges.
                virtualAddress: { provider: "loopback" },

                // A quarter of the default's heartbeats, so that the demo costs little while it is idle.
                timing: "calm",

                // Used once, when the cluster starts for the first time. Later, apply changes with `gwnode config apply`.
                gatewayFile: "gateway.json5",
            }

            """
    }

    package var gatewayFile: String {
        let routes = Self.algorithms.map { algorithm in
            "        { path: \"/\(algorithm.rawValue)\", upstream: \"\(algorithm.rawValue)\" },\n"
        }
        return """
            // A protected API, a cached shop, a route and an upstream for each load balancing algorithm, and a default.
            {
                virtualAddresses: ["\(virtualAddress.ip)"],
                listeners: [{ name: "web", port: \(virtualAddress.port) }],

                rateLimits: [{ name: "per-consumer", requests: 180, per: "1m", burst: 5, by: "consumer" }],

                routes: [
                    // Create a key with `gwnode consumers add NAME` and `gwnode consumers key NAME`.
                    { name: "api", path: "/api", upstream: "api", auth: ["key"], rateLimits: ["per-consumer"] },
                    // The sample backends send no Cache-Control, so the route sets a lifetime.
                    { name: "shop", path: "/shop", upstream: "shop", cache: { lifetime: "10s" } },
            \(routes.joined())        { path: "/", upstream: "default" },
                ],

                upstreams: [
                    { name: "api", backends: ["\(backend(1))", "\(backend(2))"] },
                    { name: "shop", backends: ["\(backend(2))", "\(backend(3))"] },
            \(Self.algorithms.map(upstream).joined())        {
                        // Everything else has its default: round robin, and a health check every second.
                        name: "default",
                        backends: [
            \(backends(weights: nil))            ],
                    },
                ],
            }

            """
    }

    /// The algorithms that spread the load over the demo's backends.
    private static let algorithms = BalancingAlgorithm.allCases.filter { $0 != .failover }

    private func upstream(_ algorithm: BalancingAlgorithm) -> String {
        """
                {
                    // \(Self.explanation(algorithm))
                    name: "\(algorithm.rawValue)",
                    algorithm: "\(algorithm.rawValue)",
                    backends: [
        \(backends(weights: algorithm == .weighted ? [5, 3, 1] : nil))            ],
                    health: { type: "http", path: "/" },
                },

        """
    }

    private func backends(weights: [Int]?) -> String {
        (1...Self.backendCount).map { number in
            let weight = weights.map { ", weight: \($0[number - 1])" } ?? ""
            return "                { address: \"\(backend(number))\"\(weight) },\n"
        }.joined()
    }

    private static func explanation(_ algorithm: BalancingAlgorithm) -> String {
        switch algorithm {
        case .roundRobin: "Backends take turns."
        case .random: "A random backend."
        case .weighted: "Of nine requests, the backends get five, three and one."
        case .leastConnections: "The backend with the fewest open requests."
        case .leastRequestP2C: "Of two random backends, the one with fewer open requests."
        case .peakEWMA: "Of two random backends, the one that should respond first."
        case .ipHash: "The same client always gets the same backend."
        case .failover: "One backend at a time."
        }
    }
}

struct DemoError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
