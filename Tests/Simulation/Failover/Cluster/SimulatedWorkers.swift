import Posix
import VirtualIP

/// A model of the workers: they serve requests, share records, and follow a move as `Worker+Moves.swift` does.
final class SimulatedWorkers {
    /// The model of `DepartingConnections`.
    final class Departure {
        let addresses: Set<IPAddress>
        let migrates: Bool
        fileprivate(set) var isAnnounced = false
        fileprivate var idleDeadline: Instant?
        var released: [SimulatedSocket] = []
        fileprivate(set) var interrupted: [SimulatedClient] = []

        /// Set if the addresses have already left.
        fileprivate let onRelease: (() -> Void)?

        init(_ addresses: Set<IPAddress>, migrates: Bool, onRelease: (() -> Void)? = nil) {
            self.onRelease = onRelease
            self.addresses = addresses
            self.migrates = migrates
        }

        fileprivate func includes(_ socket: SimulatedSocket) -> Bool { addresses.contains(socket.client.address) }

        fileprivate func migrates(_ socket: SimulatedSocket) -> Bool { migrates && socket.client.kind != .unmovable }
    }

    /// How long an idle connection that must close may still start a request.
    private static let lastRequestTimeout = Nanoseconds.milliseconds(200)

    private unowned let gateway: SimulatedGateway
    let thread: SimulatedThread
    private var departure: Departure?
    private var background: (departure: Departure, isFinal: Bool)?

    private var machine: SimulatedMachine { gateway.machine }
    private var served: [SimulatedSocket] { machine.sockets.filter { $0.state == .served } }

    init(_ gateway: SimulatedGateway) {
        self.gateway = gateway
        thread = SimulatedThread(on: gateway.machine)
    }

    /// The new process of an upgrade continues the connections of the old one.
    func start() {
        for socket in served {
            socket.shared = nil
            if socket.requestAt != nil { respond(on: socket) } else { didReceiveRequest(on: socket) }
        }
        shareRecords()
    }

    // MARK: Requests

    func accept(_ client: SimulatedClient) {
        guard client.state == .connecting else { return }
        let socket = SimulatedSocket(of: client, on: machine, .served, position: 0)
        client.didConnect()
        thread.post { [self] in if socket.state == .served { awaitRequest(on: socket) } }
    }

    func adopt(_ sockets: [SimulatedSocket]) {
        for socket in sockets where socket.state != .closed {
            (socket.state, socket.isAwaitedByMove, socket.shared) = (.served, false, nil)
            socket.dropsIncoming = false
            machine.cluster.checkOwners(on: machine)
            if socket.isClosedByClient { didReceiveFIN(on: socket) } else { didReceiveRequest(on: socket) }
            // The next move may have started already.
            if departure != nil { thread.post { [self] in if socket.state == .served { awaitRequest(on: socket) } } }
        }
    }

    func didReceiveRequest(on socket: SimulatedSocket) {
        thread.post { [self] in
            guard socket.state == .served, socket.hasRequest, socket.requestAt == nil else { return }
            socket.requestAt = machine.now
            socket.client.didExecute(request: socket.position)
            thread.run(after: machine.cluster.draw(socket.client.serviceTime)) { [self] in respond(on: socket) }
        }
    }

    func didReceiveFIN(on socket: SimulatedSocket) {
        thread.post { if socket.state == .served { socket.state = .closed } }
    }

    private func respond(on socket: SimulatedSocket) {
        guard socket.state == .served else { return }
        guard socket.client.isReachable(from: machine) else {
            return thread.run(after: .milliseconds(200)) { [self] in respond(on: socket) }
        }
        socket.client.receiveResponse(from: socket)
        (socket.position, socket.hasRequest, socket.requestAt) = (socket.position + 1, false, nil)
        if socket.closesAfterResponse { return socket.close() }
        socket.isAwaitedByMove = false
        awaitRequest(on: socket)
    }

    private func awaitRequest(on socket: SimulatedSocket) {
        guard let departure, departure.includes(socket), socket.requestAt == nil else { return }
        if departure.migrates(socket) {
            guard departure.idleDeadline != nil else { return }
            socket.state = .released
            departure.released.append(socket)
            departure.onRelease?()
            return
        }
        socket.closesAfterResponse = true
        let timeout = min(Self.lastRequestTimeout, (departure.idleDeadline ?? .distantFuture) - machine.now)
        thread.run(after: timeout) {
            guard socket.state == .served, !socket.hasRequest else { return }
            socket.client.hasMissedIdleClose = !socket.client.isReachable(from: socket.machine)
            socket.close()
        }
    }

    // MARK: Moves

    func announce(_ departure: Departure) { thread.post { [self] in performAnnouncement(departure) } }

    private func performAnnouncement(_ departure: Departure) {
        self.departure = departure
        departure.isAnnounced = true
        for socket in served {
            let mustClose = departure.includes(socket) && !departure.migrates(socket)
            socket.isAwaitedByMove = mustClose || departure.includes(socket) && socket.requestAt != nil
            if mustClose { socket.closesAfterResponse = true }
            awaitRequest(on: socket)
        }
    }

    func haveFinishedRequests(of departure: Departure) -> Bool {
        departure.isAnnounced && !served.contains(where: \.isAwaitedByMove)
    }

    func release(_ departure: Departure, overdueSince: Instant, idleDeadline: Instant) {
        thread.post { [self] in performRelease(departure, overdueSince: overdueSince, idleDeadline: idleDeadline) }
    }

    private func performRelease(_ departure: Departure, overdueSince: Instant, idleDeadline: Instant) {
        self.departure = departure
        departure.idleDeadline = idleDeadline
        for socket in served where departure.includes(socket) {
            if socket.isAwaitedByMove, let requestAt = socket.requestAt, requestAt < overdueSince {
                departure.interrupted.append(socket.client)
                socket.close(sending: .reset)
            } else {
                awaitRequest(on: socket)
            }
        }
    }

    func endDeparture() { thread.post(continueInBackground) }

    func setBackground(_ departure: Departure?, isFinal: Bool, returning previous: Departure?) {
        thread.post { [self] in
            background = departure.map { ($0, isFinal) }
            if self.departure == nil || self.departure?.onRelease != nil { continueInBackground() }
            adopt(previous?.released ?? [])
        }
    }

    private func continueInBackground() {
        departure = nil
        guard let (departure, isFinal) = background else { return }
        performAnnouncement(departure)
        performRelease(
            departure, overdueSince: isFinal ? .distantFuture : .zero,
            idleDeadline: isFinal ? machine.now : .distantFuture)
    }

    func drop(_ selection: ConnectionSelection, done: @escaping ([SimulatedClient]) -> Void) {
        thread.post { [self] in
            let sockets = served.filter { selection.includes($0.client.flow, isRebuildable: $0.client.kind == .plain) }
            for socket in sockets { socket.state = .closed }
            done(sockets.map(\.client))
        }
    }

    func dropConnections(_ addresses: Set<IPAddress>) {
        thread.post { [self] in
            for socket in served where addresses.contains(socket.client.address) { socket.state = .closed }
        }
    }

    // MARK: Records

    /// A record is sent only when it changes or a peer may have missed it. The real workers also repeat it every five
    /// seconds, which nothing may rely on.
    private func shareRecords() {
        thread.run(after: ConnectionRebuildPublisher.scanInterval, shareRecords)
        guard departure?.idleDeadline == nil || departure?.onRelease != nil, !machine.cluster.options.isAnycast else {
            return
        }
        let reconnections = machine.cluster.network.reconnections
        let changed = served.filter {
            gateway.held.contains($0.client.address)
                && ($0.shared?.record != $0.record || $0.shared?.reconnections != reconnections)
        }
        if changed.isEmpty { return }
        for socket in changed { socket.shared = (socket.record, reconnections) }
        machine.cluster.network.broadcastBulk(from: machine) { [id = machine.id, records = changed.map(\.record)] in
            $0.rebuilder.handleShared(records, by: id)
        }
    }
}
