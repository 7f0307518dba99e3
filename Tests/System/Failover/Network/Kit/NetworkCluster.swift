import FoundationEssentials
import Glibc
import Harness
import Model
import Namespaces
import Nodes
import Posix
import Testing
import Waiting

/// A cluster of real `gwnode` processes, each in its own network namespace, with a virtual address on real interfaces.
final class NetworkCluster {
    static let virtualAddress = "10.77.0.100"
    static let service = SocketAddress("\(virtualAddress):8080")!
    /// The service's address on the virtual IPv6 address.
    static let service6 = SocketAddress("[fd77::100]:8080")!
    /// The address at which a test can run its own backend for requests under `/numbered/`.
    static let numberedBackend = SocketAddress("\(VirtualNetwork.client):9002")!
    private static let backend = "\(VirtualNetwork.client):9001"

    static let binary = String(cString: harness_binary())

    let network: VirtualNetwork
    let directory: String
    private let timing: FailoverTimingProfile
    private let moveTimeout: String
    private let movesConnections: Bool
    private let addresses: [String]
    private let isSpread: Bool
    private let withoutQuorum: WithoutQuorumPolicy
    private var processes: [Int: NodeProcess] = [:]
    private var backend: ChildProcess?

    /// Starts a backend and all nodes, and waits until the virtual address is served.
    ///
    /// `addresses` are the virtual addresses. With `wan` timing, a busy machine does not lose its lease; use it in
    /// tests that tolerate no unplanned move.
    init(
        nodes count: Int = 3, timing: FailoverTimingProfile = .cautious, moveTimeout: String = "2s",
        movesConnections: Bool = true,
        addresses: [String] = [virtualAddress], isSpread: Bool = false, hasNumberedBackend: Bool = false,
        withoutQuorum: WithoutQuorumPolicy = .release, hasSecondNetwork: Bool = false
    ) throws {
        self.addresses = addresses
        self.isSpread = isSpread
        self.withoutQuorum = withoutQuorum
        self.timing = timing
        self.moveTimeout = moveTimeout
        self.movesConnections = movesConnections
        network = try VirtualNetwork(nodes: count)
        for node in network.nodes where hasSecondNetwork { try network.addSecondInterface(to: node) }
        var template = Array("/tmp/gwnode-network-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        try write("gateway.json5", gatewayFile(hasNumberedBackend: hasNumberedBackend))
        for node in network.nodes { try write("gw\(node).json5", nodeFile(node)) }
        backend = try launch(Self.binary, ["demo-backend", "--listen", Self.backend, "--name", "b1"], log: "backend")
        for node in network.nodes { try start(node) }
        try waitUntilSecured()
        let first = try waitForHolder()
        if hasNumberedBackend { try waitUntilNumberedBackendIsUp(at: first) }
    }

    /// Starts a cluster for connection migration tests, with an IPv4 and an IPv6 virtual address. It uses `wan` timing,
    /// because an unplanned move would close the connections.
    static func forMigration(nodes: Int = 3) throws -> NetworkCluster {
        try NetworkCluster(
            nodes: nodes, timing: .wan, addresses: [service, service6].map(\.ip.description), hasNumberedBackend: true)
    }

    deinit {
        for process in processes.values { process.end() }
        backend?.signal(SIGKILL)
        _ = backend?.wait()
        try? FileManager.default.removeItem(atPath: directory)
    }

    func start(_ node: Int) throws {
        let launcher = VirtualNetwork.launcher(for: node)
        let arguments = launcher.arguments + [Self.binary, "run", "--config", "\(directory)/gw\(node).json5"]
        processes[node] = try NodeProcess(launcher.path, arguments, log: "\(directory)/gw\(node).log")
    }

    /// Sends a signal to the node's gateway process without waiting for its effect.
    func signal(_ number: Int32, _ node: Int) { processes[node]?.signal(number) }

    /// Kills or pauses the node's guard.
    func signal(_ number: Int32, guard pid: pid_t, of node: Int) {
        processes[node]?.orderGuardExit()
        kill(pid, number)
    }

    /// Returns the PID of the node's guard, which is a child of its gateway process.
    func guardProcess(of node: Int) throws -> pid_t {
        let gateway = try #require(processes[node]?.pid)
        let found = eventually { () -> pid_t? in
            let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
            return names.compactMap { pid_t($0) }.first { pid in
                let status = (try? readFile("/proc/\(pid)/status", limit: 65536)).map {
                    String(decoding: $0, as: UTF8.self)
                }
                return status.map { $0.contains("\nPPid:\t\(gateway)\n") && !$0.hasPrefix("Name:\tmemory-holder") }
                    ?? false
            }
        }
        return try #require(found, "gw\(node) has a guard\n\(logs())")
    }

    /// Starts a script that repeatedly changes the nftables rules on a node's machine. It adds and deletes tables, and
    /// replaces a set of 4,000 addresses.
    func churnFilters(of node: Int, times: Int) throws -> ChildProcess {
        let elements = (0..<4_000).map { "10.\(100 + $0 >> 16).\($0 >> 8 & 255).\($0 & 255)" }.joined(separator: ", ")
        try write(
            "churn\(node).nft",
            "table ip big\ndelete table ip big\ntable ip big { set s { type ipv4_addr; elements = { \(elements) }; }; }\n"
        )
        let script = """
            for round in $(seq \(times)); do
                for table in 1 2 3 4 5 6; do
                    nft 'add table ip churn; add chain ip churn c { type filter hook input priority 0; }' || exit 1
                    nft delete table ip churn || exit 1
                done
                nft -f \(directory)/churn\(node).nft || exit 1
            done
            """
        let launcher = VirtualNetwork.launcher(for: node)
        return try launch(launcher.path, launcher.arguments + ["sh", "-c", script], log: "churn")
    }

    /// Simulates the death of a node's machine: disconnects it, kills its processes and removes its addresses.
    func crash(_ node: Int) throws {
        try network.disconnect(node)
        signal(SIGKILL, guard: try guardProcess(of: node), of: node)
        signal(SIGKILL, node)
        waitForExit(node)
        try network.flushAddresses(of: node)
    }

    /// Runs a CLI command that takes the node's file, and returns whether it succeeded.
    func runWithNodeFile(_ arguments: [String], at node: Int) throws -> Bool {
        let launcher = VirtualNetwork.launcher(for: node)
        let commandLine = launcher.arguments + [Self.binary] + arguments + ["--config", "\(directory)/gw\(node).json5"]
        return try launch(launcher.path, commandLine, log: "orders").wait() == .exited(status: 0)
    }

    /// Transfers leadership away from `node` with the CLI.
    func transfer(from node: Int) throws { try runWithRetries(["leader", "transfer"], at: node) }

    /// Runs a CLI command on a node's machine, and repeats it until it succeeds.
    func runWithRetries(_ arguments: [String], at node: Int) throws {
        let isDone = eventually { (try? spawn(arguments, at: node).wait()) == .exited(status: 0) ? true : nil }
        try #require(isDone == true, "\(arguments)\n\(logs())")
    }

    func spawn(_ arguments: [String], at node: Int) throws -> ChildProcess {
        let launcher = VirtualNetwork.launcher(for: node)
        let commandLine = launcher.arguments + [Self.binary] + arguments + ["--admin", "127.0.0.1:8091"]
        return try launch(launcher.path, commandLine, log: "orders")
    }

    /// Starts another process on a node's machine that listens on `port` on all addresses.
    func occupy(port: Int, at node: Int) throws -> ChildProcess {
        let launcher = VirtualNetwork.launcher(for: node)
        let program = [Self.binary, "demo-backend", "--listen", "0.0.0.0:\(port)", "--name", "other"]
        let occupier = try launch(launcher.path, launcher.arguments + program, log: "other")
        let address = try #require(SocketAddress("\(VirtualNetwork.address(of: node)):\(port)"))
        try #require(eventually { get(address, within: .seconds(1)) ? true : nil } == true, "\(log("other"))")
        return occupier
    }

    /// Applies a configuration with one listener on each of `ports`.
    func setListeners(ports: [Int], via node: Int) throws {
        let listeners = ports.map { "{ name: \"web\($0)\", port: \($0) }" }.joined(separator: ", ")
        let text = gatewayFile(hasNumberedBackend: false)
            .replacing(#"{ name: "web", port: 8080 }"#, with: listeners)
        try write("ports.json5", text)
        try runWithRetries(["config", "apply", "--yes", "\(directory)/ports.json5"], at: node)
    }

    /// Starts applying a configuration that spans several packets.
    func startLargeChange(at node: Int) throws -> ChildProcess {
        try write("large.json5", "// \(String(repeating: "x", count: 8000))\n" + gatewayFile(hasNumberedBackend: false))
        return try spawn(["config", "apply", "--yes", "\(directory)/large.json5"], at: node)
    }

    /// Returns the output of `gwnode status --format json --stale` on the node's machine, or nil if the command cannot
    /// be run.
    func status(of node: Int) -> String? {
        let launcher = VirtualNetwork.launcher(for: node)
        let arguments =
            launcher.arguments + [Self.binary, "status", "--format", "json", "--stale", "--admin", "127.0.0.1:8091"]
        guard let outcome = try? Program.run("nsenter", arguments) else { return nil }
        return outcome.output
    }

    /// Returns the count `kind` from `movedConnections` in the node's own status.
    func movedConnections(_ kind: String, of node: Int) -> Int? {
        struct StatusBody: Decodable {
            struct Node: Decodable {
                var id: Int
                var movedConnections: [String: Int]?
            }
            var nodes: [Node]
        }
        guard let text = status(of: node),
            let document = try? JSONDecoder().decode(StatusBody.self, from: Data(text.utf8))
        else { return nil }
        return document.nodes.first { $0.id == node }?.movedConnections?[kind]
    }

    /// Returns the number of connections that the guard of `node` could currently hand over.
    func guardedConnections(of node: Int) -> Int? { metric("client_connections_guarded", of: node) }

    /// Returns the number of other nodes' connections that `node` could currently rebuild.
    func knownConnections(of node: Int) -> Int? { metric("client_connections_known", of: node) }

    /// Returns the number of a dead machine's connections that `node` has reset.
    func endedConnections(of node: Int) -> Int? {
        metric(#"client_connections_rebuilt_total{outcome="ended"}"#, of: node)
    }

    /// Reads the current value from `/metrics`. The values in the status can be a second old.
    private func metric(_ name: String, of node: Int) -> Int? {
        let launcher = VirtualNetwork.launcher(for: node)
        let arguments = launcher.arguments + ["curl", "-sf", "http://127.0.0.1:8091/metrics"]
        let line = (try? Program.run("nsenter", arguments).output)?
            .split(separator: "\n").first { $0.hasPrefix("gwnode_\(name) ") }
        return line?.split(separator: " ").last.flatMap { Int($0) }
    }

    /// Waits for a node that was sent a signal to exit.
    func waitForExit(_ node: Int) { processes.removeValue(forKey: node)?.wait() }

    /// Waits until exactly one node holds the virtual address and serves the client, and returns that node.
    func waitForHolder(otherThan oldHolder: Int? = nil) throws -> Int {
        let found = eventually(every: 20) { () -> Int? in
            guard let holders = try? network.holders(of: Self.virtualAddress), holders.count == 1,
                holders[0] != oldHolder, isServing(), (try? network.neighbour(of: Self.virtualAddress)) == holders[0]
            else { return nil }
            return holders[0]
        }
        return try #require(found, "one node holds the virtual address and serves it\n\(logs())")
    }

    /// A new cluster reopens all connections between its nodes when it switches to TLS.
    private func waitUntilSecured() throws {
        let isSecured = becomesTrue(every: 20) {
            network.nodes.allSatisfy { node in
                let path = "\(directory)/gw\(node)/tls/peers"
                return (try? String(contentsOfFile: path, encoding: .utf8))?.contains("plaintext refused") == true
            }
        }
        try #require(isSecured, "the nodes switch to TLS\n\(logs())")
    }

    /// A node's first health check may fail, and that one result decides as long as no other node has reported.
    private func waitUntilNumberedBackendIsUp(at node: Int) throws {
        let reason = #"[^}]*"reason"\s*:\s*"(connected|up for the cluster)"#
        let up = try Regex(#""address"\s*:\s*"\#(Self.numberedBackend)""# + reason)
        let isUp = eventually { status(of: node)?.contains(up) == true ? true : nil }
        try #require(isUp == true, "gw\(node) finds the numbered backend up\n\(logs())")
    }

    /// Returns the leader according to `node`.
    func leader(via node: Int) throws -> Int {
        let launcher = VirtualNetwork.launcher(for: node)
        let arguments = launcher.arguments + [Self.binary, "status", "--format", "json", "--admin", "127.0.0.1:8091"]
        let found = eventually { () -> Int? in
            let name = "leader-\(UInt64.random(in: 0 ... .max))"
            guard (try? launch(launcher.path, arguments, log: name).wait()) != nil else { return nil }
            return log(name).firstMatch(of: /"leader"\s*:\s*([0-9]+)/).flatMap { Int($0.1) }
        }
        return try #require(found, "gw\(node) knows a leader\n\(logs())")
    }

    /// Waits until `node` reports that its cluster is healthy.
    func waitUntilHealthy(_ node: Int) throws {
        let launcher = VirtualNetwork.launcher(for: node)
        let arguments = launcher.arguments + [Self.binary, "status", "--admin", "127.0.0.1:8091"]
        let isHealthy = eventually(every: 25) {
            (try? launch(launcher.path, arguments, log: "status").wait()) == .exited(status: 0) ? true : nil
        }
        try #require(isHealthy == true, "gw\(node) finds all well\n\(logs())")
    }

    /// Returns whether a request to the virtual address succeeds. The timeout is too short for a lost SYN to be
    /// retransmitted.
    func isServing() -> Bool { get(Self.service, within: .milliseconds(900)) }

    /// Returns the logs of all nodes, for use in failure messages.
    func logs() -> String {
        network.nodes.map { "gw\($0):\n\(log("gw\($0)"))" }.joined(separator: "\n")
    }

    /// Returns the log called `name`: a node's, such as `gw1`, or `orders` for the output of CLI commands.
    func log(_ name: String) -> String {
        (try? String(contentsOfFile: "\(directory)/\(name).log", encoding: .utf8)) ?? "no log"
    }

    private func gatewayFile(hasNumberedBackend: Bool) -> String {
        let route = hasNumberedBackend ? #", { path: "/numbered", upstream: "numbered" }"# : ""
        let upstream =
            hasNumberedBackend
            ? ", { name: \"numbered\", backends: [{ address: \"\(Self.numberedBackend)\" }] }" : ""
        return """
            {
              virtualAddresses: [\(addresses.map { "\"\($0)\"" }.joined(separator: ", "))],
              spreadVirtualAddresses: \(isSpread), \(withoutQuorum == .hold ? "withoutQuorum: 'hold'," : "")
              listeners: [{ name: "web", port: 8080 }],
              routes: [{ path: "/", upstream: "app" }\(route)],
              upstreams: [{ name: "app", backends: [{ address: "\(Self.backend)" }] }\(upstream)],
            }
            """
    }

    private func nodeFile(_ node: Int) -> String {
        let peers = network.nodes.map { peer in
            let host = VirtualNetwork.address(of: peer)
            return "{ id: \(peer), name: \"gw\(peer)\", raft: \"\(host):8101\", admin: \"\(host):8091\" }"
        }
        return """
            {
              cluster: "network-test", node: { id: \(node), name: "gw\(node)" }, dataDirectory: "gw\(node)",
              admin: "127.0.0.1:8091", peers: [\(peers.joined(separator: ", "))], gatewayFile: "gateway.json5",
              virtualAddress: { provider: "netlink", interface: "eth0" }, timing: "\(timing.rawValue)", workers: 1,
              moveTimeout: "\(moveTimeout)", moveConnections: \(movesConnections),
            }
            """
    }

    private func write(_ name: String, _ text: String) throws {
        try text.write(toFile: "\(directory)/\(name)", atomically: false, encoding: .utf8)
    }

    private func launch(_ path: String, _ arguments: [String], log name: String) throws -> ChildProcess {
        let raw = open("\(directory)/\(name).log", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        try #require(raw >= 0)
        let output = FileDescriptor(owning: raw)
        return try ChildProcess(path, arguments, output: output.raw)
    }
}

/// Returns whether `GET /` on a new connection gets a 200 response within `timeout`.
func get(_ address: SocketAddress, within timeout: Nanoseconds) -> Bool {
    let deadline = Instant.now() + timeout
    func wait(_ descriptor: Int32, _ events: Int32) -> Bool {
        var pollEntry = pollfd(fd: descriptor, events: Int16(events), revents: 0)
        return poll(&pollEntry, 1, Int32((deadline - Instant.now()).milliseconds.rounded(.up))) == 1
    }
    guard let socket = try? Socket.startConnecting(to: address), wait(socket.raw, POLLOUT) else { return false }
    let request = Array("GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n".utf8)
    guard send(socket.raw, request, request.count, Int32(MSG_NOSIGNAL)) == request.count, wait(socket.raw, POLLIN)
    else { return false }
    var buffer = [UInt8](repeating: 0, count: 4096)
    let count = recv(socket.raw, &buffer, buffer.count, 0)
    return count > 0 && String(decoding: buffer[..<count], as: UTF8.self).hasPrefix("HTTP/1.1 200 ")
}
