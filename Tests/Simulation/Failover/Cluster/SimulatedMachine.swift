import Posix
import Raft
import Simulation
import VirtualIP

/// A machine with the state that outlives its processes: its clock, its disk and its kernel.
final class SimulatedMachine {
    unowned let cluster: SimulatedCluster
    let index: Int
    let id: NodeID
    private let clockStart: UInt64
    /// The local nanoseconds that pass per million true nanoseconds.
    private let clockRate: UInt64
    var durable: RecoveredRaftState
    /// The content of the file `last-quorum-contact`.
    var stateExpiry = Instant.zero
    var diskFreeAt = Instant.zero
    /// The time that a write takes, if it differs from the cluster's.
    var diskDelay: ClosedRange<Nanoseconds>?
    private(set) var gate: SimulatedGate!
    var forwardingTable = SimulatedForwardingTable()
    private(set) var gateway: SimulatedGateway?
    private(set) var addressGuard: SimulatedGuard?
    /// The sockets by the number of their client.
    private var socketTable: [Int: SimulatedSocket] = [:]
    var hasUplink = true
    var lostProbes = 0
    /// Whether the node's replicated state counts as stale, so that it borrows no address.
    var isStale = false
    /// What this node has heard about the needs of the addresses, which may be out of date.
    var placements: [IPAddress: AddressPlacement]?

    init(_ cluster: SimulatedCluster, index: Int, _ membership: Membership) {
        self.cluster = cluster
        self.index = index
        id = NodeID(UInt64(index) + 1)
        clockStart = 1 << 40 + cluster.draw() % 1_000_000
        let drift = cluster.options.clockDrift
        clockRate = cluster.options.clockRates?[index] ?? 1_000_000 - drift + cluster.draw() % (2 * drift + 1)
        durable = RecoveredRaftState(initialMembership: membership)
        gate = SimulatedGate(self)
    }

    var now: Instant { Instant(nanoseconds: clockStart + cluster.now.nanoseconds * clockRate / 1_000_000) }

    func trueTime(of instant: Instant) -> Instant {
        guard instant.nanoseconds > clockStart else { return .zero }
        let (product, overflow) = (instant.nanoseconds - clockStart).multipliedReportingOverflow(by: 1_000_000)
        return overflow ? .distantFuture : Instant(nanoseconds: (product + clockRate - 1) / clockRate)
    }

    func trace(_ line: String) { cluster.trace("node \(id) \(line)") }

    /// Whether the kernel lets connections to `address` receive and send.
    func serves(_ address: IPAddress) -> Bool {
        gate.answers(for: address) || forwardingTable.isGranted(address, at: now)
    }

    func sendsResets(from address: IPAddress) -> Bool {
        gate.answers(for: address) && !forwardingTable.suppressesResets(from: address)
    }

    // MARK: Sockets

    var sockets: [SimulatedSocket] { cluster.clients.compactMap(socket) }

    func socket(of client: SimulatedClient) -> SimulatedSocket? {
        socketTable[client.number].flatMap { $0.state == .closed ? nil : $0 }
    }

    /// A stale socket of the same connection is destroyed first.
    func add(_ socket: SimulatedSocket) {
        socketTable.updateValue(socket, forKey: socket.client.number)?.state = .closed
    }

    // MARK: Processes

    /// The new guard removes the addresses that an earlier one has left.
    func start() {
        guard gateway == nil else { return }
        trace("starts")
        addressGuard?.stop()
        let addressGuard = SimulatedGuard(on: self)
        self.addressGuard = addressGuard
        startGateway(addressGuard, resuming: nil)
    }

    func startGateway(_ addressGuard: SimulatedGuard, resuming: RaftResumeState?) {
        gateway = SimulatedGateway(on: self, addressGuard, resuming: resuming)
        cluster.network.reconnections += 1
        for peer in cluster.machines where peer !== self {
            introduce(to: peer)
            peer.introduce(to: self)
        }
        gateway?.start()
    }

    private func introduce(to peer: SimulatedMachine) {
        guard var message = gateway?.core.introduction(starts: NodeStartHistory()) else { return }
        if !cluster.options.releasedNodes.isDisjoint(with: [id, peer.id]) { message.removeWhatReleaseLacks() }
        peer.gateway?.core.handleIntroduction(message, of: id, at: peer.now)
    }

    /// Ends the gateway process. Its guard then releases the addresses, tells the other nodes and exits.
    func kill() {
        trace("is killed")
        for socket in sockets { socket.reset() }
        gateway.take()?.stop()
        addressGuard?.handleGatewayExit()
        // The process may have been the only one to know of a connection that its move has closed.
        for client in cluster.clients where client.state == .waiting && client.hasNoSocket { client.didLoseMachine() }
    }

    /// Ends both processes. The kernel keeps the gate open until it expires.
    func killWithGuard() {
        kill()
        addressGuard.take()?.stop()
    }

    func powerOff() {
        trace("loses power")
        for socket in sockets where isTakenForAnOwner(without: socket.client) { socket.client.didMissCancellation() }
        stopThreads()
        for socket in sockets {
            socket.state = .closed
            socket.client.didLoseMachine()
        }
        // The resets that a holder has deferred for `pauseTolerance` are lost if the other nodes are down too.
        for client in cluster.clients where client.hasLostMachine && cluster.gateways.isEmpty {
            client.didLoseMachine()
        }
        // This may be the second node that dies before anybody has taken over.
        for client in cluster.clients
        where client.state == .waiting && client.hasNoSocket && cluster.gateways.count < cluster.machines.count - 1 {
            client.didLoseMachine()
        }
        gate.reboot()
        forwardingTable = SimulatedForwardingTable()
    }

    /// Whether this node holds the client's address, but cannot tell a peer that its list of connections is obsolete.
    private func isTakenForAnOwner(without client: SimulatedClient) -> Bool {
        guard gateway?.held.contains(client.address) == true else { return false }
        return cluster.gateways.contains { peer in
            guard cluster.network.moveCuts.contains(.init(from: index, to: peer.machine.index)),
                let plan = peer.forwarder?.takeoverPlans[client.address]
            else { return false }
            return plan.accountedFor.contains(id) && !plan.served.contains { $0.contains(client.flow) }
        }
    }

    func stopThreads() {
        gateway.take()?.stop()
        addressGuard.take()?.stop()
    }

    func stall(_ threads: [SimulatedThread], for duration: Nanoseconds) {
        trace("stalls \(threads.count) threads for \(duration)")
        for thread in threads { thread.stall() }
        cluster.schedule(after: duration) { for thread in threads { thread.resume() } }
    }
}
