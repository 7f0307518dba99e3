import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// Tests nodes that have a firewall of their own.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct FirewallTests {
    @Test func connectionsPassAStatefulFirewallAndBlockedPortsAreReported() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        // The rule applies only to clients, because the nodes' own connections predate connection tracking.
        try addRule("tcp dport 8080 ct state new tcp flags & (fin|syn|rst|ack) != syn drop", to: cluster)
        var clients = try IdleClients(10, to: [NetworkCluster.service, NetworkCluster.service6])
        try #require(clients.requestOnAll() == [], "\(cluster.logs())")
        let first = try cluster.waitForHolder()
        try cluster.transfer(from: first)
        let holder = try cluster.waitForHolder(otherThan: first)
        #expect(clients.requestOnAll() == [], "\(cluster.logs())")

        try addRule("tcp dport 8080 drop", to: cluster)
        try addRule("meta l4proto udp drop", to: cluster)
        for text in ["check the firewall of gw\(holder)", "receives no UDP from"] {
            let isReported = eventually(every: 250) { cluster.status(of: holder)?.contains(text) == true ? true : nil }
            #expect(isReported == true, "\(text)\n\(cluster.logs())")
        }
    }

    /// A table with the flag `owner` cannot be changed by other processes, and disappears with the one that created it.
    @Test func lostTablesAreReportedUntilTheyAreRestored() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let holder = try cluster.waitForHolder()
        let launcher = VirtualNetwork.launcher(for: holder % 3 + 1)
        let tables = ["netdev gwnode-eth0", "inet gwnode-rebuild-eth0"].map { "add table \($0) { flags owner; }" }
        let script = "(echo 'flush ruleset; \(tables.joined(separator: "; "))'; sleep 600) | nft -i >/dev/null"
        func reports(_ count: Int) -> Bool {
            becomesTrue(every: 250) {
                guard let status = cluster.status(of: holder) else { return false }
                return ["kernel fence", "filter"].count { status.contains("cannot restore its \($0)") } == count
            }
        }
        let owner = try ChildProcess(launcher.path, launcher.arguments + ["sh", "-c", script])
        #expect(reports(2), "\(cluster.logs())")
        owner.signalGroup(SIGKILL)
        _ = owner.wait()
        #expect(reports(0), "\(cluster.logs())")
        let rules = try Program.run("nsenter", launcher.arguments + ["nft", "list ruleset"]).output
        #expect(rules.contains("@muted4") && rules.contains("elements = { \(NetworkCluster.virtualAddress)"))
    }

    private func addRule(_ rule: String, to cluster: NetworkCluster) throws {
        let rules = "table inet firewall { chain input { type filter hook input priority 0; \(rule); }; }"
        for node in cluster.network.nodes {
            let launcher = VirtualNetwork.launcher(for: node)
            let outcome = try Program.run("nsenter", launcher.arguments + ["nft", rules])
            try #require(outcome.succeeded, "\(outcome.output)")
        }
    }
}
