import Glibc
import Posix

/// Uses nftables to drop the traffic between this machine and the other nodes. The rules time out in the kernel, so the
/// partition heals even if the drill is killed.
struct NetworkPartitionInjector {
    private static let table = "gwnode-drill"
    private static let maxDurationSeconds = 30

    private let program: String

    struct PartitionError: Error {
        let reason: String
    }

    init() throws(PartitionError) {
        let paths = ["/usr/sbin/nft", "/usr/bin/nft", "/sbin/nft", "/bin/nft"]
        guard let program = paths.first(where: { Glibc.access($0, X_OK) == 0 }) else {
            throw PartitionError(reason: "cut needs the program nft (package nftables)")
        }
        self.program = program
        // Listing nftables tables needs the same privileges as changing them, so this checks the privileges without
        // side effects.
        try run("list tables")
    }

    /// Starts dropping the traffic between this machine and the other nodes, to simulate a network partition.
    ///
    /// - Parameter ports: The TCP and UDP ports on which the nodes communicate.
    func start(_ ports: Set<UInt16>) throws(PartitionError) {
        heal()
        let elements = ports.sorted().map { "\($0) timeout \(Self.maxDurationSeconds)s" }.joined(separator: ", ")
        let rules = ["sport", "dport"].map { "meta l4proto { tcp, udp } th \($0) @cut drop;" }.joined(separator: " ")
        let chains = ["input", "output"].map { "chain \($0) { type filter hook \($0) priority -300; \(rules) };" }
        let set = "set cut { type inet_service; flags timeout; elements = { \(elements) }; };"
        try run("table inet \(Self.table) { \(set) \(chains.joined(separator: " ")) }")
    }

    /// Ends the simulated network partition by removing its nftables rules. Does nothing if there are none.
    func heal() { try? run("delete table inet \(Self.table)") }

    private func run(_ command: String) throws(PartitionError) {
        let run: OutputCapturingProcess
        do throws(SystemError) { run = try OutputCapturingProcess(program, [command], keeping: 4096) } catch {
            throw PartitionError(reason: "\(error)")
        }
        while run.descriptor >= 0 {
            Poll.wait(for: run.descriptor)
            run.read()
        }
        guard run.process.wait() != .exited(status: 0) else { return }
        let firstLine =
            String(decoding: run.output, as: UTF8.self).split(separator: "\n").first.map(String.init) ?? "no reason"
        throw PartitionError(
            reason: "cut needs CAP_NET_ADMIN and a kernel with nftables: nft says \(printable(firstLine))")
    }
}
