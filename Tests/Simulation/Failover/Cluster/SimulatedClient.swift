import Posix
import VirtualIP

/// One client connection, which sends one request at a time. It is the authority on what its connection has carried.
final class SimulatedClient {
    enum Kind: CaseIterable {
        case plain, tls
        /// A connection that cannot migrate, such as one with HTTP/2.
        case unmovable
    }

    enum State {
        case connecting, idle
        /// The request is being retransmitted.
        case sending
        /// A kernel has acknowledged the request, so the client sends nothing more.
        case waiting
        case closed, reset
    }

    private static let retransmissionTimeout = Nanoseconds.milliseconds(200)
    /// The age from which the manual promises that a lost connection is reset.
    private static let sharedAge = Nanoseconds.milliseconds(200)

    private unowned let cluster: SimulatedCluster
    let number: Int
    let kind: Kind
    let address: IPAddress
    private(set) var state = State.connecting
    /// The number of responses received, which stands for the sequence numbers.
    private(set) var position = 0
    /// The pause before each request, or nil if the client sends none by itself.
    var thinkTime: ClosedRange<Nanoseconds>?
    /// The time that the backend takes for each request.
    var serviceTime = microseconds(100...3000)
    private(set) var hasRetransmittedSYN = false
    private(set) var hasRetransmitted = false
    /// Whether an owner captures the segments that its frozen or erased socket does not take.
    var isCaptured = false
    private var hasCapturedRequest = false
    /// The moves from which each gateway, by its boot ID, has had a record of this connection. Nil stands for sharing.
    private var recordSources: [UInt64: Set<UInt64?>] = [:]
    private(set) var hasLostMachine = false
    /// Whether a previous holder has closed the idle connection while no FIN could leave, so that an RST must follow.
    var hasMissedIdleClose = false
    /// The excuse ends with the next response, which shows that the connection has survived.
    private(set) var hangExcuse: HangExcuse?
    private var connectedAt = Instant.zero
    private var executedRequests = 0
    /// The machine that the router has chosen for an anycast address.
    private var anycastTarget: Int?

    @discardableResult
    init(_ kind: Kind, to address: IPAddress, in cluster: SimulatedCluster, thinkTime: ClosedRange<Nanoseconds>?) {
        self.cluster = cluster
        self.kind = kind
        self.address = address
        self.thinkTime = thinkTime
        number = cluster.clients.count
        cluster.clients.append(self)
        sendSYN()
    }

    var isOpen: Bool { state != .closed && state != .reset }

    var isPending: Bool { isOpen && state != .idle }

    var hasNoSocket: Bool { cluster.machines.allSatisfy { $0.socket(of: self) == nil } }

    var flow: ConnectionRebuildRecord.Flow {
        .init(
            local: SocketAddress(ip: address, port: 80), peer: SocketAddress(ip: IPAddress(v4: 1), port: UInt16(number))
        )
    }

    private var target: SimulatedMachine? {
        guard cluster.options.isAnycast else {
            return cluster.network.routerTargets[address].map { cluster.machines[$0] }
        }
        let routed = cluster.machines.filter {
            $0.gate.isAssigned(address)
                || $0.gate.withdrawals[address].map { cluster.now < $0 + SimulatedMover.convergenceTime / 2 } == true
        }
        if !routed.contains(where: { $0.index == anycastTarget }) {
            anycastTarget = routed.isEmpty ? nil : routed[number % routed.count].index
        }
        return anycastTarget.map { cluster.machines[$0] }
    }

    func isReachable(from machine: SimulatedMachine) -> Bool { machine.hasUplink && machine.serves(address) }

    /// The machine whose TCP gets this client's segments, if any.
    var receiver: SimulatedMachine? {
        guard let target, isReachable(from: target) else { return nil }
        guard let owner = target.forwardingTable.owner(of: self).map(cluster.machine) else { return target }
        return cluster.network.forwardsFrames(from: target, to: owner) && isReachable(from: owner) ? owner : nil
    }

    func endCapture(isRelayed: Bool) {
        let request = position
        if hasCapturedRequest, isRelayed {
            cluster.schedule(in: SimulatedNetwork.quietDelay) { [self] in transmit(request) }
        }
        (isCaptured, hasCapturedRequest) = (false, false)
    }

    func endCapture(replayingTo machine: SimulatedMachine?) {
        if hasCapturedRequest, state == .sending, let socket = machine?.socket(of: self) { _ = deliver(to: socket) }
        (isCaptured, hasCapturedRequest) = (false, false)
    }

    // MARK: Sending

    private func sendSYN() {
        _ = target?.gate.receiveSYN(from: self)
        cluster.schedule(after: .seconds(1)) { [self] in
            guard state == .connecting else { return }
            hasRetransmittedSYN = true
            sendSYN()
        }
    }

    func sendRequest() {
        guard state == .idle else { return }
        state = .sending
        transmit(position)
    }

    private func transmit(_ request: Int) {
        guard state == .sending, position == request else { return }
        if let machine = receiver {
            let socket = machine.socket(of: self)
            if socket == nil, machine.sendsResets(from: address) { return end(.reset) }
            hasCapturedRequest = isCaptured
            if let socket, deliver(to: socket) { return }
        }
        cluster.trace("a request of client \(number) is \(hasCapturedRequest ? "captured" : "lost")")
        cluster.schedule(after: Self.retransmissionTimeout) { [self] in
            if state == .sending, position == request { hasRetransmitted = true }
            transmit(request)
        }
    }

    /// A stale socket ignores the segment.
    private func deliver(to socket: SimulatedSocket) -> Bool {
        guard socket.position == position, !socket.hasRequest, !socket.dropsIncoming else { return false }
        (state, socket.hasRequest) = (.waiting, true)
        socket.machine.gateway?.workers.didReceiveRequest(on: socket)
        return true
    }

    func close() {
        guard state == .idle, let machine = receiver, let socket = machine.socket(of: self), !socket.dropsIncoming
        else {
            return
        }
        end(.closed)
        socket.isClosedByClient = true
        machine.gateway?.workers.didReceiveFIN(on: socket)
    }

    // MARK: Receiving

    func didConnect() {
        (state, connectedAt) = (.idle, cluster.now)
        think()
    }

    func didExecute(request: Int) {
        if request < executedRequests { cluster.fail("a request of client \(number) was executed twice") }
        executedRequests = request + 1
    }

    func receiveResponse(from socket: SimulatedSocket) {
        guard state == .waiting, socket.position == position else { return }
        (state, position, hangExcuse) = (.idle, position + 1, nil)
        think()
    }

    /// A FIN or RST counts only with the right sequence number.
    func receiveEnd(_ end: State, from socket: SimulatedSocket) {
        if socket.position == position { self.end(state == .waiting ? .reset : end) }
    }

    /// A stale copy ignores the replies and closes, so the client's next segment gets an RST. A waiting client sends none.
    func receiveKeepalive(from socket: SimulatedSocket) {
        guard socket.state == .served else { return }
        if socket.position != position { socket.state = .closed }
        if state == .waiting, socket.position != position || !socket.hasRequest { excuse(.staleCopy) }
    }

    func end(_ end: State) {
        guard isOpen else { return }
        cluster.trace("client \(number) is \(end)")
        cluster.count("connections \(end)")
        state = end
    }

    func didBecomeKnown(to gateway: SimulatedGateway, by move: UInt64?) {
        recordSources[gateway.boot, default: []].insert(move)
    }

    func didCancel(_ move: UInt64, on gateway: SimulatedGateway) {
        guard recordSources[gateway.boot]?.remove(move) != nil else { return }
        if hasLostMachine, !isKnown(to: gateway) { excuse(.cancelledMove) }
    }

    func didMissCancellation() { excuse(.missedCancellation) }

    private func isKnown(to gateway: SimulatedGateway) -> Bool { recordSources[gateway.boot]?.isEmpty == false }

    func didLoseMachine() {
        hasLostMachine = true
        // Records do not outlive a process, so with two nodes down the next holder may be one that has restarted.
        let running = cluster.gateways
        if running.count < cluster.machines.count - 1 {
            excuse(.twoNodesDown)
        } else if !running.allSatisfy(isKnown) {
            excuse(cluster.now - connectedAt < Self.sharedAge ? .youngConnection : .missedRecord)
        }
    }

    private func excuse(_ reason: HangExcuse) { hangExcuse = hangExcuse ?? reason }

    private func think() {
        guard let thinkTime else { return }
        cluster.schedule(in: thinkTime) { [self] in if self.thinkTime != nil { sendRequest() } }
    }
}

/// One node's copy of a connection.
final class SimulatedSocket {
    enum State {
        /// The workers own the socket.
        case served
        /// The workers have given it to the mover.
        case released
        /// It is in TCP_REPAIR mode.
        case frozen
        case closed
    }

    unowned let machine: SimulatedMachine
    let client: SimulatedClient
    var state: State
    var position: Int
    let hasHandshake: Bool
    var hasRequest = false
    var isClosedByClient = false
    var dropsIncoming = false
    /// The time at which the workers read the request, or nil if none is being executed.
    var requestAt: Instant?
    var closesAfterResponse = false
    var isAwaitedByMove = false
    /// What the workers last told the other nodes about this socket.
    var shared: (record: ConnectionRebuildRecord, reconnections: Int)?

    init(of client: SimulatedClient, on machine: SimulatedMachine, _ state: State, position: Int) {
        self.client = client
        self.machine = machine
        self.state = state
        self.position = position
        hasHandshake = state == .served
        machine.add(self)
    }

    var record: ConnectionRebuildRecord {
        let options = TCPConnectionImage.Options(
            maximumSegmentSize: 1460, windowScales: nil, hasSelectiveAcknowledgements: false, timestamp: nil)
        let idle = ConnectionRebuildRecord.IdleState(
            options: options, sendSequence: UInt32(position), receiveSequence: 0)
        return ConnectionRebuildRecord(
            slot: UInt32(client.number), local: client.flow.local, peer: client.flow.peer,
            idleState: client.kind == .plain && !hasRequest ? idle : nil)
    }

    func close(sending end: SimulatedClient.State = .closed) {
        if state == .served || state == .released, client.isReachable(from: machine) {
            client.receiveEnd(end, from: self)
        }
        state = .closed
    }

    /// Stands for the guard too, which resets the clients of a killed gateway even after the address has gone.
    func reset() {
        if state != .closed { client.receiveEnd(.reset, from: self) }
        state = .closed
    }
}
