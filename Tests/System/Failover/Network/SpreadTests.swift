import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// A fault to inject into a node that holds one of several spread addresses.
private enum SpreadFault: String, CaseIterable, Hashable {
    case killFollower, stopFollowerAndGuard, cutFollower, terminateFollower, stopFollower
    case killLeader, cutLeader, transfer, stopLeaderAndGuard

    /// The faults that are always tested. Set `GWNODE_SPREAD_ROUNDS` to test all.
    static let defaults: [SpreadFault] = [.killFollower, .stopFollowerAndGuard, .killLeader]
}

/// A planned way for an address to leave a node.
private enum SpreadMove: CaseIterable {
    case drain, terminate, transfer
}

/// Tests three addresses spread over three gateways. Whichever node fails, two machines never respond for the same
/// address.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct SpreadTests {
    private static let addresses = ["10.77.0.100", "10.77.0.101", "10.77.0.102"]
    private static let rounds = getenv("GWNODE_SPREAD_ROUNDS").flatMap { Int(String(cString: $0)) }

    @Test func noAddressHasTwoOwnersUnderAnyFault() throws {
        // A busy machine loses the leases of `lan` so often that the addresses are never spread.
        let timing: FailoverTimingProfile = Self.rounds == nil ? .cautious : .lan
        let cluster = try NetworkCluster(timing: timing, addresses: Self.addresses, isSpread: true)
        let observers = try Self.addresses.map { try OwnershipObserver(interface: "switch0", address: $0) }
        defer { for observer in observers { observer.stop() } }
        let faults = Self.rounds.map { Array(repeating: SpreadFault.allCases, count: $0).flatMap(\.self) }
        var outages: [SpreadFault: [(own: Double, others: Double)]] = [:]
        for fault in faults ?? SpreadFault.defaults {
            try waitUntilBalanced(cluster)
            let outage = try injectAndMeasure(fault, in: cluster, observers)
            outages[fault, default: []].append(outage)
        }
        try waitUntilBalanced(cluster)
        for (address, observer) in zip(Self.addresses, observers) {
            #expect(observer.violations.isEmpty, "two owners of \(address)\n\(cluster.logs())")
        }
        for (fault, times) in outages.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            let own = times.map(\.own).sorted()
            let others = times.map(\.others).sorted()
            print(
                "spread, \(fault) ×\(own.count): outage of the victim's address, median \(own[own.count / 2]) ms, "
                    + "maximum \(own.last!) ms; of the others, median \(others[others.count / 2]) ms, "
                    + "maximum \(others.last!) ms")
        }
    }

    /// A connection follows its address when the address is lent, is returned by a drained or stopped node, or moves
    /// with leadership. No request fails during the move.
    @Test func connectionsMigrateWithTheirAddress() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster(
            timing: .wan, moveTimeout: "20s", addresses: Self.addresses, isSpread: true,
            hasNumberedBackend: true)
        let services = Self.addresses.map { SocketAddress("\($0):8080")! }
        // Connections that start on the first leader migrate when it first lends their addresses.
        var clients = try IdleClients(60, to: services)
        let load = try NumberedLoad(clients: 6, to: services)
        for move in SpreadMove.allCases {
            try waitUntilBalanced(cluster)
            try #require(clients.requestOnAll() == [], "before \(move)\n\(cluster.logs())")
            let leader = try cluster.leader(via: 1)
            let borrowers = cluster.network.nodes.filter { $0 != leader }
            switch move {
            case .drain:
                // Both borrowers return their addresses at the same time.
                let commands = try borrowers.map { try cluster.spawn(["node", "drain", "--yes", "gw\($0)"], at: $0) }
                for command in commands { #expect(command.wait() == .exited(status: 0)) }
            case .terminate: cluster.signal(SIGTERM, borrowers[0])
            case .transfer: try cluster.transfer(from: leader)
            }
            let isMoved = eventually {
                switch move {
                case .drain, .terminate:
                    let departed = move == .drain ? borrowers : [borrowers[0]]
                    let holders = Self.addresses.map { (try? cluster.network.holders(of: $0)) ?? [] }
                    return holders.allSatisfy { $0.count == 1 && !departed.contains($0[0]) } ? true : nil
                case .transfer: return (try? cluster.leader(via: 1)) != leader ? true : nil
                }
            }
            try #require(isMoved == true, "\(move)\n\(cluster.logs())")
            #expect(clients.requestOnAll() == [], "after \(move)\n\(cluster.logs())")
            switch move {
            case .drain:
                for borrower in borrowers {
                    try cluster.runWithRetries(["node", "undrain", "gw\(borrower)"], at: leader)
                }
            case .terminate:
                cluster.waitForExit(borrowers[0])
                try cluster.start(borrowers[0])
            case .transfer: break
            }
        }
        try waitUntilBalanced(cluster)
        #expect(eventually { load.hasProgressed() ? true : nil } == true)
        load.stop()
        #expect(clients.requestOnAll() == [], "\(cluster.logs())")
        #expect(load.problems == [], "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// Injects the fault and undoes it. Returns the outage of the victim's address and the longest outage of any other
    /// address, in milliseconds.
    private func injectAndMeasure(
        _ fault: SpreadFault, in cluster: NetworkCluster, _ observers: [OwnershipObserver]
    ) throws -> (own: Double, others: Double) {
        let (victim, address) = try chooseVictim(of: fault, in: cluster)
        let guardPID = try cluster.guardProcess(of: victim)
        for observer in observers { _ = observer.takeLongestSilence() }
        let victimMAC = try cluster.network.macAddress(of: victim)
        switch fault {
        case .killFollower, .killLeader: cluster.signal(SIGKILL, victim)
        case .terminateFollower: cluster.signal(SIGTERM, victim)
        case .stopFollower: cluster.signal(SIGSTOP, victim)
        case .stopFollowerAndGuard, .stopLeaderAndGuard:
            cluster.signal(SIGSTOP, victim)
            cluster.signal(SIGSTOP, guard: guardPID, of: victim)
        case .cutFollower, .cutLeader: try cluster.network.disconnect(victim)
        case .transfer: try cluster.transfer(from: victim)
        }
        let isMoved = eventually { observers[address].currentOwner != victimMAC ? true : nil }
        try #require(isMoved == true, "\(fault): another node answers\n\(cluster.logs())")
        let replyCounts = observers.map(\.replyCount)
        let isStable = eventually { zip(observers, replyCounts).allSatisfy { $0.replyCount > $1 + 30 } ? true : nil }
        try #require(isStable == true, "\(fault): every address is answered for\n\(cluster.logs())")
        let silences = observers.map { $0.takeLongestSilence().milliseconds }
        switch fault {
        case .killFollower, .killLeader, .terminateFollower:
            cluster.waitForExit(victim)
            try cluster.start(victim)
        case .stopFollower: cluster.signal(SIGCONT, victim)
        case .stopFollowerAndGuard, .stopLeaderAndGuard:
            kill(guardPID, SIGCONT)
            cluster.signal(SIGCONT, victim)
        case .cutFollower, .cutLeader: try cluster.network.reconnect(victim)
        case .transfer: break
        }
        let others = silences.indices.filter { $0 != address }.map { silences[$0] }
        return (silences[address], others.max() ?? 0)
    }

    /// Returns a node with the role that the fault targets, and the index of an address that only this node holds.
    /// Retries, because a busy machine can lose leases at any time, which changes the leader and the holders.
    private func chooseVictim(
        of fault: SpreadFault, in cluster: NetworkCluster
    ) throws -> (node: Int, address: Int) {
        let found = eventually { () -> (node: Int, address: Int)? in
            guard let leader = try? cluster.leader(via: 1) else { return nil }
            let victim: Int
            switch fault {
            case .killFollower, .stopFollowerAndGuard, .cutFollower, .terminateFollower, .stopFollower:
                victim = cluster.network.nodes.first { $0 != leader }!
            case .killLeader, .cutLeader, .transfer, .stopLeaderAndGuard: victim = leader
            }
            let held = Self.addresses.firstIndex { (try? cluster.network.holders(of: $0)) == [victim] }
            return held.map { (victim, $0) }
        }
        return try #require(found, "a node as \(fault) is about holds an address\n\(cluster.logs())")
    }

    private func waitUntilBalanced(_ cluster: NetworkCluster) throws {
        let isBalanced = eventually(every: 50) { () -> Bool? in
            let holders = Self.addresses.map { (try? cluster.network.holders(of: $0)) ?? [] }
            return holders.allSatisfy { $0.count == 1 } && Set(holders.map { $0[0] }).count == 3 ? true : nil
        }
        try #require(isBalanced == true, "each node holds one address\n\(cluster.logs())")
        for node in cluster.network.nodes { try cluster.waitUntilHealthy(node) }
    }
}
