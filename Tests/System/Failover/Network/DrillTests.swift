import Namespaces
import Posix
import Testing

/// Tests `gwnode drill` as an operator runs it: on one of the nodes, whose admin API is not reachable from other
/// machines.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct DrillTests {
    /// The second round starts with another node as the leader.
    @Test(arguments: ["cut", "stop", "kill"])
    func injectsFaultOnLocalNodeAndRecovers(kind: String) throws {
        let cluster = try NetworkCluster()
        let node = try cluster.waitForHolder()
        for other in cluster.network.nodes { try cluster.waitUntilHealthy(other) }
        let drill = try cluster.spawn(["drill", "--kind", kind, "--count", "2", "--yes"], at: node)
        #expect(drill.wait() == .exited(status: 0), "\(cluster.log("orders"))\n\(cluster.logs())")
        #expect(cluster.log("orders").contains("2 rounds, "))
        for other in cluster.network.nodes { try cluster.waitUntilHealthy(other) }
        _ = try cluster.waitForHolder(otherThan: node)
    }

    @Test func injectsNoFaultWithoutConfirmation() throws {
        let cluster = try NetworkCluster()
        let node = try cluster.waitForHolder()
        try cluster.waitUntilHealthy(node)
        let drill = try cluster.spawn(["drill", "--kind", "kill"], at: node)
        #expect(drill.wait() == .exited(status: 1))
        #expect(cluster.log("orders").contains("add --yes to confirm"), "\(cluster.log("orders"))")
        #expect(try cluster.waitForHolder() == node)
    }
}
