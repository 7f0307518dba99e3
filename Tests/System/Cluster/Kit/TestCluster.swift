import FoundationEssentials
import Glibc
import Harness
import Model
import Nodes
import Ports
import Posix
import Testing
import Waiting

/// A cluster of real `gwnode` processes and demo backends on loopback, with its own temporary directory.
final class TestCluster {
    static let binary = String(cString: harness_binary())

    struct Node {
        var id: Int
        var proxy = freeAddress()
        var admin = freeAddress()
        var raft = freeAddress()
        var process: NodeProcess?
    }

    struct Backend {
        var name: String
        var address: SocketAddress
        var process: ChildProcess?
    }

    let directory: String
    /// The Raft timing of the nodes. With `cautious`, a busy machine rarely causes a spurious election. `wan` is for
    /// tests that tolerate no election, and takes two seconds longer to start.
    let timing: FailoverTimingProfile
    let virtualAddress: SocketAddress
    private(set) var nodes: [Node]
    private(set) var backends: [Backend]
    /// A random response body that identifies the configuration from the last `applyAndWait`.
    private var marker = ""

    /// Starts the backends and all nodes, and waits until the virtual address is served. `extraSettings` is added to
    /// every node file.
    init(
        nodes count: Int = 3, backends backendCount: Int = 3, timing: FailoverTimingProfile = .cautious,
        extraSettings: String = ""
    ) throws {
        self.timing = timing
        directory = try TestCluster.makeDirectory()
        // A random virtual address in 127.0.0.0/8 keeps concurrent test runs on one machine apart.
        let host = "127.\(UInt8.random(in: 1...254)).\(UInt8.random(in: 1...254)).\(UInt8.random(in: 1...254))"
        virtualAddress = SocketAddress("\(host):\(freePort())")!
        nodes = (0..<count).map { Node(id: $0 + 1) }
        backends = (0..<backendCount).map { Backend(name: "b\($0 + 1)", address: freeAddress()) }
        try writeConfiguration(extraSettings)
        for index in backends.indices { try startBackend(index) }
        for node in nodes { try start(node.id) }
        try waitUntilServing()
    }

    deinit {
        for node in nodes { node.process?.end() }
        for backend in backends { killAndWait(backend.process) }
        killStrayNodes()
        _ = try? FileManager.default.removeItem(atPath: directory)
    }

    private func killAndWait(_ process: ChildProcess?) {
        process?.signal(SIGKILL)
        _ = process?.wait()
    }

    // MARK: Processes

    var running: [Node] { nodes.filter { $0.process != nil } }

    /// - Parameter wrapper: A command, with its arguments, that executes `gwnode`.
    func start(_ id: Int, through wrapper: [String] = []) throws {
        let commandLine = wrapper + [TestCluster.binary, "run", "--config", "\(directory)/gw\(id).json5"]
        nodes[id - 1].process = try NodeProcess(
            commandLine[0], Array(commandLine.dropFirst()), log: "\(directory)/gw\(id).log")
    }

    /// Sends the node a signal, SIGKILL by default, and waits until the process has exited and its sockets are closed.
    func kill(_ id: Int, signal: Int32 = SIGKILL) {
        nodes[id - 1].process?.end(with: signal)
        nodes[id - 1].process = nil
    }

    /// Reserves addresses for one more node. The caller still has to write the node file.
    func prepareNode(_ id: Int) throws {
        try #require(id == nodes.count + 1)
        nodes.append(Node(id: id))
    }

    /// Waits for node `id` to exit on its own. Returns nil on timeout.
    func waitForExit(of id: Int) -> ChildProcess.Termination? {
        let termination = nodes[id - 1].process?.waitForOwnExit()
        if termination != nil { nodes[id - 1].process = nil }
        return termination
    }

    /// Sends SIGKILL and returns immediately, so that a failover can be timed from this point.
    func killWithoutWaiting(_ id: Int) { nodes[id - 1].process?.signal(SIGKILL) }

    func startBackend(_ index: Int) throws {
        let backend = backends[index]
        backends[index].process = try ChildProcess(
            TestCluster.binary, ["demo-backend", "--listen", "\(backend.address)", "--name", backend.name])
        let response = eventually { try? BlockingClient.get(backend.address) }
        try #require(response?.status == 200, "the sample backend answers")
    }

    func killBackend(_ index: Int) {
        killAndWait(backends[index].process)
        backends[index].process = nil
    }

    // MARK: Status and commands

    /// Returns the status that node `id` reports, or nil if the node does not respond.
    func status(of id: Int) -> StatusView? {
        guard let response = try? BlockingClient.get(nodes[id - 1].admin, "/v1/status"), response.status == 200 else {
            return nil
        }
        return try? JSONDecoder().decode(StatusView.self, from: Data(response.body.utf8))
    }

    /// Returns the status from the first running node that responds.
    func status() -> StatusView? {
        for node in nodes where node.process != nil {
            if let status = status(of: node.id) { return status }
        }
        return nil
    }

    func waitUntilServing() throws {
        let holder = eventually { () -> Int? in
            guard let status = status(), let holder = status.virtualAddresses.first?.holder else { return nil }
            guard (try? BlockingClient.get(virtualAddress))?.status == 200 else { return nil }
            return holder
        }
        try #require(holder != nil, "somebody serves the virtual address\n\(logs())")
    }

    /// Waits until all running nodes agree on a leader and have applied every entry that was committed at the time of
    /// the call. Later writes do not extend the wait.
    func waitUntilCaughtUp() throws {
        let running = nodes.filter { $0.process != nil }.map(\.id)
        let committed = running.compactMap { status(of: $0) }.flatMap(\.nodes).compactMap(\.commitIndex).max() ?? 0
        let isCaughtUp = eventually { () -> Bool? in
            let views = running.compactMap { status(of: $0) }
            guard views.count == running.count, Set(views.map(\.leader)).count == 1, views[0].leader != nil else {
                return nil
            }
            let rows = views[0].nodes.filter { running.contains($0.id) }
            return rows.allSatisfy { $0.alive && ($0.appliedIndex ?? 0) >= committed } ? true : nil
        }
        try #require(isCaughtUp == true, "all nodes are level\n\(logs())")
    }

    /// Waits for a status that a quorum confirms. During an election, a node reports its local state, which may be
    /// stale.
    func confirmedStatus() throws -> StatusView {
        let found = eventually { () -> StatusView? in
            for node in running {
                if let status = status(of: node.id), status.quorum, status.leader != nil { return status }
            }
            return nil
        }
        return try #require(found, "there is a leader with a quorum\n\(logs())")
    }

    func leader() throws -> Int {
        let status = try confirmedStatus()
        return try #require(status.leader)
    }

    /// Applies a gateway file and waits until all workers route by it. `config apply` alone returns as soon as the
    /// change is committed.
    func applyAndWait(_ text: String) throws {
        marker = "mark-\(UInt64.random(in: 0...UInt64.max))"
        let routes = "routes: [{ path: \"/in-force\", respond: { body: \"\(marker)\" } }, "
        let (status, output) = try apply(text: text.replacing("routes: [", with: routes))
        try #require(status == 0, "\(output)")
        try waitUntilConfigurationIsActive()
    }

    /// Waits until all workers use the configuration from the last `applyAndWait`. Call this after restarting a killed
    /// node too, because the node may start with an earlier configuration.
    func waitUntilConfigurationIsActive() throws {
        try waitUntilAllWorkersRespond("/in-force") { $0.body == marker }
    }

    /// Waits until each running node returns the expected response 24 times in a row. The kernel spreads connections
    /// over a node's two workers, so that many requests reach both.
    func waitUntilAllWorkersRespond(_ path: String, _ isExpected: (BlockingClient.Response) -> Bool) throws {
        for node in running {
            let allMatch = eventually { () -> Bool? in
                for _ in 0..<24 {
                    guard let response = try? BlockingClient.get(node.proxy, path), isExpected(response) else {
                        return nil
                    }
                }
                return true
            }
            try #require(allMatch == true, "all workers of gw\(node.id) answer \(path) as wanted\n\(logs())")
        }
    }

    /// Runs a CLI command against this cluster and returns its exit status and output. `ids` selects the nodes to
    /// contact; the default is all.
    func run(
        _ arguments: [String], via ids: [Int]? = nil, program: String = TestCluster.binary
    ) throws -> (status: Int32, output: String) {
        let path = "\(directory)/command-\(UInt64.random(in: 0...UInt64.max)).out"
        let output = FileDescriptor(owning: open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600))
        let admins = nodes.filter { ids?.contains($0.id) ?? true }.map { "\($0.admin)" }.joined(separator: ",")
        let process = try ChildProcess(
            program, arguments, output: output.raw, environment: ["GWNODE_ADMIN=\(admins)"])
        let termination = process.wait()
        let text = try String(decoding: Data(contentsOf: URL(filePath: path)), as: UTF8.self)
        guard case .exited(let status) = termination else { return (-1, text) }
        return (status, text)
    }

    /// Starts a CLI command against this cluster without waiting for it.
    func spawn(_ arguments: [String]) throws -> ChildProcess {
        let output = FileDescriptor(owning: open("/dev/null", O_WRONLY | O_CLOEXEC))
        let admins = nodes.map { "\($0.admin)" }.joined(separator: ",")
        return try ChildProcess(
            TestCluster.binary, arguments, output: output.raw, environment: ["GWNODE_ADMIN=\(admins)"])
    }

    /// Kills this cluster's nodes, including those that an upgrade or a drill started, and waits until none can write
    /// to the cluster's directory.
    private func killStrayNodes() {
        _ = eventually { () -> Bool? in
            var areGone = true
            for name in (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? [] {
                guard let pid = pid_t(name), let commandLine = try? readFile("/proc/\(pid)/cmdline", limit: 65536),
                    String(decoding: commandLine, as: UTF8.self).contains("\(directory)/gw")
                else { continue }
                _ = Glibc.kill(pid, SIGKILL)
                areGone = false
            }
            return areGone ? true : nil
        }
    }

    /// Runs a CLI command, and repeats it while it fails with "try again". Returns the exit status and output of the
    /// last run.
    func runWithRetries(_ arguments: [String]) throws -> (status: Int32, output: String) {
        var last = try run(arguments)
        _ = eventually { () -> Bool? in
            guard last.status != 0, last.output.contains("try again"),
                let next = try? run(arguments)
            else { return true }
            last = next
            return nil
        }
        return last
    }

    func log(of id: Int) -> String {
        (try? String(contentsOfFile: "\(directory)/gw\(id).log", encoding: .utf8)) ?? ""
    }

    /// Returns the tail of every node's log, for use in failure messages.
    func logs() -> String {
        nodes.map { node in
            "gw\(node.id):\n" + log(of: node.id).split(separator: "\n").suffix(30).joined(separator: "\n")
        }.joined(separator: "\n")
    }

    // MARK: Files

    private static func makeDirectory() throws -> String {
        var template = Array("/tmp/gwnode-test-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp") }
        return template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    private func writeConfiguration(_ extraSettings: String) throws {
        for node in nodes { try writeNodeFile(node.id, peers: nodes.map(\.id), extraSettings: extraSettings) }
        try gatewayFile().write(toFile: "\(directory)/gateway.json5", atomically: false, encoding: .utf8)
    }

    /// Writes the node file of node `id`. `peers` are the IDs of the nodes that it lists, and `extraSettings` is
    /// inserted into its top-level object.
    func writeNodeFile(
        _ id: Int, peers: [Int], join: Bool = false, virtualAddress: String = "{ provider: \"loopback\" }",
        extraSettings: String = ""
    ) throws {
        let node = nodes[id - 1]
        let list = peers.map { nodes[$0 - 1] }.map {
            "{ id: \($0.id), name: \"gw\($0.id)\", raft: \"\($0.raft)\", admin: \"\($0.admin)\" }"
        }.joined(separator: ", ")
        let text = """
            {
              cluster: "test",
              node: { id: \(id), name: "gw\(id)" },
              dataDirectory: "data/gw\(id)",
              listen: { web: "\(node.proxy)" },
              admin: "\(node.admin)",
              peers: [\(list)],
              join: \(join),
              virtualAddress: \(virtualAddress),
              timing: "\(timing.rawValue)",
              workers: 2,
              engine: "\(id % 2 == 0 ? "epoll" : "auto")",
              gatewayFile: "gateway.json5",
              \(extraSettings)
            }
            """
        try text.write(toFile: "\(directory)/gw\(id).json5", atomically: false, encoding: .utf8)
    }

    /// Writes a node file that uses the certificate in `folder`, or no certificate if `folder` is nil.
    func writeNodeFile(_ id: Int, certifiedBy folder: String?) throws {
        let extraSettings = folder.map {
            """
            nodeCertificate: { authority: "secrets/ca.crt", certificate: "\($0)/node-\(id).crt",
              key: "\($0)/node-\(id).key" },
            """
        }
        try writeNodeFile(id, peers: nodes.map(\.id), extraSettings: extraSettings ?? "")
    }

    /// Returns a gateway file with one upstream per load-balancing algorithm, as in the demo. Use `comment` to make two
    /// files differ.
    func gatewayFile(comment: String = "") -> String {
        let algorithms = ["round-robin", "random", "weighted", "least-connections", "ip-hash"]
        let upstreams = algorithms.map { algorithm in
            let list = backends.enumerated().map { index, backend in
                let weight = algorithm == "weighted" ? ", weight: \(max(1, 5 - 2 * index))" : ""
                return "{ address: \"\(backend.address)\"\(weight) }"
            }.joined(separator: ", ")
            return """
                { name: "\(algorithm)", algorithm: "\(algorithm)", backends: [\(list)],
                  health: { type: "http", path: "/", interval: "500ms", timeout: "500ms", rise: 1, fall: 3 } }
                """
        }.joined(separator: ",\n")
        let routes = algorithms.map { "{ path: \"/\($0)\", upstream: \"\($0)\" }" }.joined(separator: ", ")
        return """
            // \(comment)
            {
              virtualAddresses: ["\(virtualAddress.ip)"],
              listeners: [{ name: "web", port: \(virtualAddress.port) }],
              routes: [\(routes), { path: "/", upstream: "round-robin" }],
              upstreams: [\(upstreams)],
            }
            """
    }
}
