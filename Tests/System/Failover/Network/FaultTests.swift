import FoundationEssentials
import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// A fault to inject into the node that holds the virtual address.
private enum HolderFault: String, CaseIterable, CustomTestStringConvertible {
    case kill, terminate, transfer, stopGateway, stopAll, killAll, cutCable, crash
    case raftBlocked, nothingArrives, packetLoss

    var testDescription: String { rawValue }

    /// Whether another node must take over the address. If false, the cluster may tolerate the fault.
    var movesTheAddress: Bool {
        switch self {
        case .kill, .terminate, .transfer, .stopGateway, .stopAll, .killAll, .cutCable, .crash, .raftBlocked,
            .nothingArrives:
            true
        case .packetLoss: false
        }
    }
}

/// Injects every kind of fault into the holder, and checks from the client's side that two machines never respond for
/// the address at the same time.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct FaultTests {
    @Test(arguments: HolderFault.allCases)
    fileprivate func neverTwoOwners(_ fault: HolderFault) throws {
        let cluster = try NetworkCluster()
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        for _ in 1...2 {
            let oldHolder = try cluster.waitForHolder()
            let mac = try cluster.network.macAddress(of: oldHolder)
            try #require(eventually { observer.currentOwner == mac ? true : nil } == true)
            let repair = try inject(fault, at: oldHolder, in: cluster)
            if fault.movesTheAddress {
                let isMoved = eventually { observer.currentOwner != mac ? true : nil }
                #expect(isMoved == true, "another node answers\n\(cluster.logs())")
            } else {
                let before = observer.replyCount
                #expect(eventually { observer.replyCount > before + 200 ? true : nil } == true, "\(cluster.logs())")
            }
            try repair()
            for node in cluster.network.nodes { try cluster.waitUntilHealthy(node) }
        }
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }

    /// Uses several IPv4 and IPv6 addresses at once, with one observer for each.
    @Test func severalAddressesMoveTogetherAndNoneHasTwoOwners() throws {
        let addresses = [NetworkCluster.virtualAddress, "10.77.0.101", "fd77::100"]
        let cluster = try NetworkCluster(addresses: addresses)
        let observers = try addresses.map { try OwnershipObserver(interface: "switch0", address: $0) }
        defer { for observer in observers { observer.stop() } }
        for fault in [HolderFault.stopAll, .transfer, .cutCable, .kill] {
            let oldHolder = try cluster.waitForHolder()
            let mac = try cluster.network.macAddress(of: oldHolder)
            let isHeld = eventually { observers.allSatisfy { $0.currentOwner == mac } ? true : nil }
            try #require(isHeld == true, "one machine has them all\n\(cluster.logs())")
            let repair = try inject(fault, at: oldHolder, in: cluster)
            let isMoved = eventually { observers.allSatisfy { $0.currentOwner != mac } ? true : nil }
            #expect(isMoved == true, "\(fault): another node answers for all\n\(cluster.logs())")
            try repair()
            for node in cluster.network.nodes { try cluster.waitUntilHealthy(node) }
            let areTogether = eventually { () -> Bool? in
                guard let holders = try? addresses.map(cluster.network.holders) else { return nil }
                return holders.allSatisfy { $0.count == 1 && $0 == holders[0] } ? true : nil
            }
            #expect(areTogether == true, "\(fault): one machine alone has them all again\n\(cluster.logs())")
        }
        let service = try #require(SocketAddress("[fd77::100]:8080"))
        #expect(eventually { get(service, within: .seconds(1)) ? true : nil } == true, "served by IPv6")
        for (address, observer) in zip(addresses, observers) {
            #expect(observer.violations.isEmpty, "two owners of \(address)\n\(cluster.logs())")
        }
    }

    /// The change never reaches the leader's log, so only the follower can detect the problem.
    @Test func followerReportsMTUProblemWhenLargeProposalIsDropped() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let leader = try cluster.waitForHolder()
        let follower = leader % 3 + 1
        try cluster.waitUntilHealthy(follower)
        try cluster.network.dropPackets(.largePackets, to: leader)
        let change = try cluster.startLargeChange(at: follower)
        defer {
            change.signal(SIGKILL)
            _ = change.wait()
        }
        let warning = "node \(leader) receives small packets but not large ones"
        let isReported = eventually(every: 100) { cluster.status(of: follower)?.contains(warning) == true ? true : nil }
        #expect(isReported == true, "\(cluster.logs())")
    }

    /// Injects the fault and returns a closure that undoes it.
    private func inject(_ fault: HolderFault, at node: Int, in cluster: NetworkCluster) throws -> () throws -> Void {
        let network = cluster.network
        let guardPID = try cluster.guardProcess(of: node)
        func restart() throws {
            cluster.waitForExit(node)
            try cluster.start(node)
        }
        switch fault {
        case .kill:
            cluster.signal(SIGKILL, node)
            return restart
        case .terminate:
            cluster.signal(SIGTERM, node)
            return restart
        case .transfer:
            try cluster.transfer(from: node)
            return {}
        case .stopGateway:
            cluster.signal(SIGSTOP, node)
            return { cluster.signal(SIGCONT, node) }
        case .stopAll:
            cluster.signal(SIGSTOP, node)
            cluster.signal(SIGSTOP, guard: guardPID, of: node)
            return {
                kill(guardPID, SIGCONT)
                cluster.signal(SIGCONT, node)
            }
        case .killAll:
            cluster.signal(SIGKILL, guard: guardPID, of: node)
            cluster.signal(SIGKILL, node)
            return restart
        case .cutCable:
            try network.disconnect(node)
            return { try network.reconnect(node) }
        case .crash:
            try network.disconnect(node)
            cluster.signal(SIGKILL, guard: guardPID, of: node)
            cluster.signal(SIGKILL, node)
            return {
                try network.reconnect(node)
                try restart()
            }
        case .raftBlocked: return try dropPackets(.inboundRaft, to: node, network)
        case .nothingArrives: return try dropPackets(.allInbound, to: node, network)
        case .packetLoss: return try dropPackets(.randomFifth, to: node, network)
        }
    }

    private func dropPackets(
        _ loss: VirtualNetwork.Loss, to node: Int, _ network: VirtualNetwork
    ) throws -> () throws -> Void {
        try network.dropPackets(loss, to: node)
        return { try network.stopDropping(to: node) }
    }
}
