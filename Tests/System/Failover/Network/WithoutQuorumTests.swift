import FoundationEssentials
import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// Tests `withoutQuorum: "hold"` and `gwnode address hold` with real addresses.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct WithoutQuorumTests {
    private func stop(_ node: Int, of cluster: NetworkCluster) {
        cluster.signal(SIGKILL, node)
        cluster.waitForExit(node)
    }

    private func waitUntilAlone(_ node: Int, in cluster: NetworkCluster) throws {
        let isAlone = eventually(every: 50) {
            cluster.status(of: node)?.contains("holdsAloneSince") == true ? true : nil
        }
        try #require(isAlone == true, "gw\(node) holds alone\n\(cluster.logs())")
        #expect(try cluster.waitForHolder() == node)
    }

    private func waitUntilReleased(by node: Int, in cluster: NetworkCluster) throws {
        let isReleased = try eventually { try cluster.network.holds(node, NetworkCluster.virtualAddress) ? nil : true }
        try #require(isReleased == true, "gw\(node) releases the address\n\(cluster.logs())")
    }

    @Test func eitherOfTwoMachinesServesAloneWhileItHasItsRouter() throws {
        let cluster = try NetworkCluster(nodes: 2, withoutQuorum: .hold)
        try cluster.network.addDefaultRoutes()
        let first = try cluster.waitForHolder()
        let second = 3 - first
        try cluster.waitUntilHealthy(second)
        stop(first, of: cluster)
        try waitUntilAlone(second, in: cluster)

        try cluster.start(first)
        try cluster.waitUntilHealthy(first)
        for node in cluster.network.nodes { stop(node, of: cluster) }
        try cluster.start(first)
        try waitUntilAlone(first, in: cluster)

        try cluster.network.dropPackets(.uplink, to: first)
        try waitUntilReleased(by: first, in: cluster)
        try cluster.network.stopDropping(to: first)
        try waitUntilAlone(first, in: cluster)

        // A slow machine can lose its local lease or cancel the upgrade, and the command then fails.
        let isForced = try eventually {
            try cluster.runWithNodeFile(["force-new-cluster", "--yes"], at: first)
                || cluster.log("gw\(first)").contains("forcing a cluster") ? true : nil
        }
        try #require(isForced == true, "\(cluster.log("orders"))\n\(cluster.logs())")
        try cluster.runWithRetries(["keys", "put", "color", "red"], at: first)
        #expect(try cluster.waitForHolder() == first)
    }

    @Test func rolledBackNodeHoldsAloneOnlyOnOrder() throws {
        let cluster = try NetworkCluster(nodes: 2, withoutQuorum: .hold)
        try cluster.network.addDefaultRoutes()
        let (data, copy) = ("\(cluster.directory)/gw1", "\(cluster.directory)/copy")
        func waitFor(_ text: String, at node: Int) throws {
            let isShown = becomesTrue(every: 50) { cluster.status(of: node)?.contains(text) == true }
            try #require(isShown, "\(text)\n\(cluster.logs())")
        }
        func copyFolder(_ source: String, to target: String) throws {
            try #require(
                ChildProcess("/bin/cp", ["-a", source, target], output: STDERR_FILENO).wait() == .exited(status: 0))
        }
        func revert() throws {
            for node in cluster.network.nodes { stop(node, of: cluster) }
            try FileManager.default.removeItem(atPath: data)
            try copyFolder(copy, to: data)
        }
        func startIntactNode() throws {
            try cluster.start(2)
            try cluster.runWithRetries(["keys", "get", "color"], at: 1)
            try cluster.waitUntilHealthy(2)
        }
        try cluster.waitUntilHealthy(1)
        stop(1, of: cluster)
        try copyFolder(data, to: copy)
        try cluster.start(1)
        try cluster.runWithRetries(["keys", "put", "color", "red"], at: 1)
        try revert()
        try cluster.start(1)
        try waitUntilAlone(1, in: cluster)
        try startIntactNode()

        try revert()
        try replaceFile("\(data)/rolled-back", with: Array("gw2\n".utf8))
        #expect(try !cluster.runWithNodeFile(["force-new-cluster", "--yes"], at: 1))
        try cluster.start(1)
        try waitFor("gw2 has the newer data", at: 1)
        try cluster.runWithRetries(["address", "hold"], at: 1)
        try waitUntilAlone(1, in: cluster)
        #expect(cluster.status(of: 1)?.contains("force-new-cluster") != true)
        try startIntactNode()
    }

    @Test func anOperatorsOrderEndsWhenTheMajorityReturns() throws {
        let cluster = try NetworkCluster()
        try cluster.network.addDefaultRoutes()
        try cluster.waitUntilHealthy(1)
        for node in [2, 3] { stop(node, of: cluster) }
        try cluster.runWithRetries(["address", "hold"], at: 1)
        try waitUntilAlone(1, in: cluster)
        try cluster.runWithRetries(["address", "release"], at: 1)
        try waitUntilReleased(by: 1, in: cluster)

        try cluster.runWithRetries(["address", "hold"], at: 1)
        try cluster.start(2)
        _ = try cluster.leader(via: 1)
        try cluster.runWithRetries(["keys", "put", "color", "red"], at: 1)
        stop(2, of: cluster)
        try waitUntilReleased(by: 1, in: cluster)
    }
}
