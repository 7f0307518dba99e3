import Glibc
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

    private func addRule(_ rule: String, to cluster: NetworkCluster) throws {
        let rules = "table inet firewall { chain input { type filter hook input priority 0; \(rule); }; }"
        for node in cluster.network.nodes {
            let launcher = VirtualNetwork.launcher(for: node)
            let outcome = try Program.run("nsenter", launcher.arguments + ["nft", rules])
            try #require(outcome.succeeded, "\(outcome.output)")
        }
    }
}
