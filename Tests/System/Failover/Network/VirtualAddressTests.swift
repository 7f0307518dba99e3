import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

@Suite(
    .serialized, .enabled(if: Namespace.unavailableReason == nil, Comment(rawValue: Namespace.unavailableReason ?? "")))
struct NetworkTests {
    @Test(arguments: [
        "VirtualAddressTests", "PlannedMoveTests", "OpenConnectionTests", "KilledGatewayTests", "HostDeathTests",
        "FaultTests", "FilterChurnTests", "SpreadTests", "DrillTests", "FitnessTests", "FirewallTests",
        "WithoutQuorumTests",
    ])
    func inANamespace(suite: String) throws {
        try Namespace.run(filter: "NetworkTests.\(suite)/", .root)
    }
}

/// Tests which of three gateways on one switch holds the virtual address, and that a client reaches it.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct VirtualAddressTests {
    @Test func stoppedNodeHandsAddressOver() throws {
        let cluster = try NetworkCluster()
        let oldHolder = try cluster.waitForHolder()
        cluster.signal(SIGTERM, oldHolder)
        cluster.waitForExit(oldHolder)
        _ = try cluster.waitForHolder(otherThan: oldHolder)
    }

    /// Uses timing that tolerates a busy machine, so that the address does not move for an unrelated reason.
    @Test func linkLossMovesAddressAndReconnectDoesNotMoveItBack() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let oldHolder = try cluster.waitForHolder()
        try cluster.network.disconnect(oldHolder)
        let next = try cluster.waitForHolder(otherThan: oldHolder)
        try cluster.network.reconnect(oldHolder)
        try cluster.waitUntilHealthy(oldHolder)
        #expect(try cluster.waitForHolder() == next)
    }

    /// Only the lease decides here, because neither the isolated node nor the others get any sign of the fault.
    @Test func isolatedNodeReleasesAddressAndAnotherClaimsIt() throws {
        let cluster = try NetworkCluster()
        let oldHolder = try cluster.waitForHolder()
        try cluster.network.isolate(oldHolder)
        _ = try cluster.waitForHolder(otherThan: oldHolder)
    }

    @Test func withoutAQuorumNobodyHoldsTheAddress() throws {
        let cluster = try NetworkCluster()
        let holder = try cluster.waitForHolder()
        for node in cluster.network.nodes where node != holder {
            cluster.signal(SIGKILL, node)
            cluster.waitForExit(node)
        }
        let withdrawn = eventually { () -> Bool? in
            guard let holders = try? cluster.network.holders(of: NetworkCluster.virtualAddress) else { return nil }
            return holders.isEmpty ? true : nil
        }
        #expect(withdrawn == true, "\(cluster.logs())")
        for node in cluster.network.nodes where node != holder { try cluster.start(node) }
        _ = try cluster.waitForHolder()
    }
}
