import Gateway
import Glibc
import Namespaces
import Posix
import Testing
import Waiting

@Suite(.serialized, .enabled(if: Namespace.obstacle == nil, Comment(rawValue: Namespace.obstacle ?? "")))
struct NetworkTests {
    @Test(arguments: [
        "VirtualAddressTests", "PlannedMoveTests", "OpenConnectionTests", "KilledGatewayTests", "HostDeathTests",
        "FaultTests", "FilterChurnTests", "SpreadTests", "DrillTests", "FitnessTests",
    ])
    func inANamespace(suite: String) throws {
        let outcome = try Namespace.run(filter: "NetworkTests.\(suite)/", .root)
        #expect(outcome.succeeded && outcome.output.contains(/Test run with [1-9]/), "\(outcome.output)")
    }
}

/// Tests which of three gateways on one switch holds the virtual address, and that a client reaches it.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct VirtualAddressTests {
    @Test func stoppedNodePassesTheAddressOn() throws {
        let cluster = try NetworkCluster()
        let former = try cluster.holder()
        cluster.signal(SIGTERM, former)
        cluster.waitForEnd(former)
        _ = try cluster.holder(otherThan: former)
    }

    /// Uses timing that tolerates a busy machine, so that the address does not move for an unrelated reason.
    @Test func cutCableMovesTheAddressAndMendingDoesNotMoveItBack() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let former = try cluster.holder()
        try cluster.network.cut(former)
        let next = try cluster.holder(otherThan: former)
        try cluster.network.mend(former)
        try cluster.waitUntilWell(former)
        #expect(try cluster.holder() == next)
    }

    /// Only the lease decides here, because neither the isolated node nor the others get any sign of the fault.
    @Test func isolatedNodeGivesTheAddressUpAndAnotherTakesIt() throws {
        let cluster = try NetworkCluster()
        let former = try cluster.holder()
        try cluster.network.isolate(former)
        _ = try cluster.holder(otherThan: former)
    }

    @Test func withoutAQuorumNobodyHoldsTheAddress() throws {
        let cluster = try NetworkCluster()
        let holder = try cluster.holder()
        for node in cluster.network.nodes where node != holder {
            cluster.signal(SIGKILL, node)
            cluster.waitForEnd(node)
        }
        let withdrawn = eventually { () -> Bool? in
            guard let holders = try? cluster.network.holders(of: NetworkCluster.virtualAddress) else { return nil }
            return holders.isEmpty ? true : nil
        }
        #expect(withdrawn == true, "\(cluster.logs())")
        for node in cluster.network.nodes where node != holder { try cluster.start(node) }
        _ = try cluster.holder()
    }
}
