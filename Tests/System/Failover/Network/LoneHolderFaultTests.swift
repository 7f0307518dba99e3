import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// A long run of random faults with `withoutQuorum: "hold"`. It depends on timing, so it runs only on request:
///
///     make nightly SUITES=lone-holder
///
/// `GWNODE_SEED` selects other faults.
@Suite(.serialized, .enabled(if: faultCount > 0, "GWNODE_LONE_FAULTS is not set"))
struct LoneHolderFaultTests {
    private enum Fault: CaseIterable {
        case kill, killAll, hang, pause, oneWay, raftOnly, lostPackets, cutUplink
    }

    @Test(.enabled(if: !Namespace.isInside(.root), "starts the namespace"))
    func inANamespace() throws {
        try Namespace.run(filter: "NetworkTests.LoneHolderFaultTests/oneHolder", .root)
    }

    @Test(.enabled(if: Namespace.isInside(.root), "runs inside LoneHolderFaultTests"), arguments: [2, 3])
    func oneHolderIsLeftAndTheRouterPointsAtIt(nodes: Int) throws {
        let cluster = try NetworkCluster(nodes: nodes, timing: .lan, withoutQuorum: .hold)
        try cluster.network.addDefaultRoutes()
        var random = RandomSource(seed: seed << 8 | UInt64(nodes))
        var remaining = faultCount / 2
        while remaining > 0 {
            for node in cluster.network.nodes { try cluster.waitUntilHealthy(node) }
            _ = try cluster.waitForHolder()
            let victims = cluster.network.nodes.shuffled(using: &random).prefix(
                1 + Int(random.below(UInt32(nodes - 1))))
            let faults = victims.map { _ in Fault.allCases[Int(random.below(UInt32(Fault.allCases.count)))] }
            remaining -= faults.count
            let label = "\(faults) at \(Array(victims))"
            let repairs = try zip(faults, victims).map { try inject($0, at: $1, in: cluster) }
            // A node without its router has 2 s to release, and another then needs one more.
            _ = poll(nil, 0, 3300)
            for (fault, node) in zip(faults, victims) where fault == .cutUplink || fault == .oneWay {
                #expect(try !cluster.network.holds(node, NetworkCluster.virtualAddress), "\(label)")
            }
            // A stopped machine keeps the address behind its closed gate, and a lossy link can hide a holder.
            if !faults.contains(.lostPackets) {
                var able = Array(cluster.network.nodes)
                for (fault, node) in zip(faults, victims) where fault == .pause || fault == .killAll {
                    able.removeAll { $0 == node }
                }
                try expectOneHolder(in: cluster, among: able, "during \(label)")
            }
            for repair in repairs { try repair() }
            _ = poll(nil, 0, 1000)
            try expectOneHolder(in: cluster, among: Array(cluster.network.nodes), "after \(label)")
        }
    }

    private func expectOneHolder(in cluster: NetworkCluster, among nodes: [Int], _ label: String) throws {
        let holders = try cluster.network.holders(of: NetworkCluster.virtualAddress).filter(nodes.contains)
        let target = try cluster.network.neighbour(of: NetworkCluster.virtualAddress)
        #expect(
            holders.count == 1 && target == holders.first,
            "\(label): \(holders), router at \(target ?? 0), at \(WallTime.now())\n\(cluster.logs())")
    }

    /// Injects the fault and returns a closure that undoes it.
    private func inject(_ fault: Fault, at node: Int, in cluster: NetworkCluster) throws -> () throws -> Void {
        let network = cluster.network
        let guardPID = try cluster.guardProcess(of: node)
        switch fault {
        case .kill, .killAll:
            if fault == .killAll { cluster.signal(SIGKILL, guard: guardPID, of: node) }
            cluster.signal(SIGKILL, node)
            cluster.waitForExit(node)
            return { try cluster.start(node) }
        case .hang, .pause:
            cluster.signal(SIGSTOP, node)
            if fault == .pause { cluster.signal(SIGSTOP, guard: guardPID, of: node) }
            return {
                kill(guardPID, SIGCONT)
                cluster.signal(SIGCONT, node)
            }
        case .oneWay: try network.dropPackets(.allInbound, to: node)
        case .raftOnly: try network.dropPackets(.inboundRaft, to: node)
        case .lostPackets: try network.dropPackets(.randomFifth, to: node)
        case .cutUplink: try network.dropPackets(.uplink, to: node)
        }
        return { try network.stopDropping(to: node) }
    }
}

private let faultCount = getenv("GWNODE_LONE_FAULTS").flatMap { Int(String(cString: $0)) } ?? 0

private let seed = getenv("GWNODE_SEED").flatMap { UInt64(String(cString: $0)) } ?? 0
