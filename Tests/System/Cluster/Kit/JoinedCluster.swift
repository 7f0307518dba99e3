import FoundationEssentials
import Glibc
import Nodes
import Ports
import Posix
import Testing
import Waiting

/// Real nodes on loopback that `gwnode init` and `gwnode join` set up, each in a directory that has its name.
final class JoinedCluster {
    let directory: String
    let virtualAddress: SocketAddress
    /// A random network in 127.0.0.0/8 keeps concurrent test runs on one machine apart.
    private let network = "127.\(UInt8.random(in: 1...254)).\(UInt8.random(in: 1...254))"
    private let (raftPort, adminPort) = (freePort(), freePort())
    private var processes: [String: NodeProcess] = [:]

    init() throws {
        var template = Array("/tmp/gwnode-test-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        virtualAddress = SocketAddress("\(network).100:\(freePort())")!
    }

    deinit {
        for name in Array(processes.keys) { kill(name) }
        try? FileManager.default.removeItem(atPath: directory)
    }

    func raft(_ host: Int) -> String { "\(network).\(host):\(raftPort)" }

    func nodeFile(_ name: String) -> String { "\(directory)/\(name)/node.json5" }

    func machine(_ name: String, host: Int) -> [String] {
        ["--directory", "\(directory)/\(name)", "--name", name, "--raft", raft(host)]
            + ["--remote-admin", "\(network).\(host):\(adminPort)"]
    }

    func spawn(_ arguments: [String], log name: String) throws -> ChildProcess {
        let log = FileDescriptor(
            owning: open("\(directory)/\(name).log", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600))
        return try ChildProcess(TestCluster.binary, arguments, output: log.raw)
    }

    func run(_ arguments: [String]) throws -> (succeeded: Bool, output: String) {
        let name = "command-\(UInt64.random(in: 0...UInt64.max))"
        return (try spawn(arguments, log: name).wait() == .exited(status: 0), text(of: "\(name).log"))
    }

    @discardableResult
    func expectSuccess(_ arguments: [String]) throws -> String {
        let (succeeded, output) = try run(arguments)
        try #require(succeeded, "\(output)\n\(logs)")
        return output
    }

    /// Runs a command on a node, and repeats it until it succeeds, because the node may be starting.
    @discardableResult
    func ask(_ name: String, _ arguments: [String]) throws -> String {
        var last = (succeeded: false, output: "")
        _ = try becomesTrue(every: 50) {
            last = try run(arguments + ["--config", nodeFile(name)])
            return last.succeeded
        }
        try #require(last.succeeded, "\(last.output)\n\(logs)")
        return last.output
    }

    func start(_ name: String) throws {
        processes[name] = try NodeProcess(
            TestCluster.binary, ["run", "--config", nodeFile(name)], log: "\(directory)/\(name).log")
    }

    func kill(_ name: String) { processes.removeValue(forKey: name)?.end() }

    func remove(_ name: String, via other: String, options: [String] = []) throws {
        processes[name]?.orderRemoval()
        try ask(other, ["members", "remove", name] + options)
    }

    func exit(of name: String) -> ChildProcess.Termination? { processes[name]?.waitForOwnExit() }

    /// Waits until the node reports exactly these members, all of them reachable.
    @discardableResult
    func waitFor(voters: [String], learners: [String] = [], at name: String) throws -> StatusView {
        var output = ""
        let matching = eventually { () -> StatusView? in
            output = (try? run(["status", "--format", "json", "--config", nodeFile(name)]).output) ?? ""
            guard let status = try? JSONDecoder().decode(StatusView.self, from: Data(output.utf8)), status.quorum,
                status.nodes.allSatisfy({ $0.alive && $0.transition == nil })
            else { return nil }
            let found = ["voter", "learner"].map { role in
                status.nodes.filter { $0.member == role }.map(\.name).sorted()
            }
            return found == [voters, learners] ? status : nil
        }
        return try #require(matching, "\(output)\n\(logs)")
    }

    func waitUntilServing(_ body: String) throws {
        let isServed = becomesTrue(every: 20) { (try? BlockingClient.get(virtualAddress))?.body == body }
        try #require(isServed, "\(logs)")
    }

    func text(of path: String) -> String {
        (try? String(contentsOfFile: "\(directory)/\(path)", encoding: .utf8)) ?? ""
    }

    func write(_ text: String, to name: String) throws -> String {
        try replaceFile("\(directory)/\(name)", with: Array(text.utf8))
        return "\(directory)/\(name)"
    }

    var logs: String {
        processes.keys.sorted().map {
            "\($0):\n" + text(of: "\($0).log").split(separator: "\n").suffix(25).joined(separator: "\n")
        }
        .joined(separator: "\n")
    }

    static func token(in output: String) throws -> String {
        String(
            try #require(output.split(whereSeparator: \.isWhitespace).first { $0.hasPrefix("gwjoin_") }, "\(output)"))
    }
}
