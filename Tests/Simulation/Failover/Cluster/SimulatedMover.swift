import Posix
import Raft
import VirtualIP

/// Runs `Departure` as `VirtualIPMover` does. Each action takes time, so a fault can strike between any two.
final class SimulatedMover {
    static let convergenceTime = Nanoseconds.milliseconds(300)

    private unowned let gateway: SimulatedGateway
    let thread: SimulatedThread
    let settings: PlannedMove.Settings
    private(set) var move: Departure?
    private var isPerforming = false
    private var inbox: [PlannedMove.Event] = []
    private var departure = SimulatedWorkers.Departure([], migrates: false)
    private var exported: [(socket: SimulatedSocket, image: SimulatedImage)] = []
    private var offerID: UInt64 = 0
    private var clientsToReset: [SimulatedClient] = []
    /// The term in which the log has asked this leader for a transfer that Raft has not been asked for yet.
    private(set) var expectedTransfer: Term?
    var refusesNextTransfer = false

    private var machine: SimulatedMachine { gateway.machine }
    private var cluster: SimulatedCluster { machine.cluster }

    init(_ gateway: SimulatedGateway) {
        let options = gateway.machine.cluster.options
        self.gateway = gateway
        thread = SimulatedThread(on: gateway.machine)
        settings = PlannedMove.Settings(
            migratesConnections: options.migratesConnections && !options.isAnycast,
            forwardsConnections: options.forwardsConnections, moveTimeout: .milliseconds(600),
            drainTimeout: .milliseconds(800), maxUnblockedWait: .milliseconds(600),
            convergenceTime: options.isAnycast ? Self.convergenceTime : nil)
    }

    func expectTransfer(in term: Term) { expectedTransfer = term }

    func didPublishView() { if gateway.ownership.withState({ $0.move != nil }) { thread.post(turn) } }

    func post(_ event: PlannedMove.Event) {
        inbox.append(event)
        thread.post(turn)
    }

    private func turn() {
        if isPerforming { return }
        if move == nil, let goal = gateway.ownership.withState({ $0.move }) {
            move = Departure(goal, seed: cluster.draw(), settings, at: machine.now)
            cluster.count("moves")
            didEnterPhase()
            return perform([])
        }
        guard let view = gateway.view, move != nil else { return inbox = [] }
        let areClientsReady = inbox.isEmpty && move?.attempt?.awaitedClients.map(areClients) == true
        let event = areClientsReady ? .clientsReady : inbox.isEmpty ? nil : inbox.removeFirst()
        let owned = gateway.forwarder?.forwarding.status.ownedConnections ?? 0
        let conditions = gateway.ownership.withState {
            $0.moveConditions(view, settings, owned: owned, at: machine.now)
        }
        guard let actions = move?.turn(event, conditions) else {
            if !inbox.isEmpty { return turn() }
            return thread.setTimer(at: move?.nextTurn(after: machine.now) ?? .distantFuture, turn)
        }
        perform(actions[...])
        didEnterPhase()
    }

    private func didEnterPhase() {
        guard let move else { return }
        machine.trace("enters \(MovePhase(move))")
        if MovePhase(move) == .handingOver,
            let (socket, _) = exported.first(where: {
                $0.socket.state == .frozen && $0.socket.hasRequest && !$0.image.hasRequest
            })
        {
            cluster.fail("the offer lacks a request of client \(socket.client.number) that was acknowledged")
        }
        cluster.observers.didEnterPhase?(move, gateway)
    }

    private func areClients(in state: PlannedMove.ClientState) -> Bool {
        switch state {
        case .requestsFinished: gateway.workers.haveFinishedRequests(of: departure)
        case .connectionsReleased: departure.released.count >= openSockets.count
        case .connectionsClosed: openSockets.isEmpty
        }
    }

    private var openSockets: [SimulatedSocket] {
        machine.sockets.filter { departure.addresses.contains($0.client.address) }
    }

    private func perform(_ actions: ArraySlice<PlannedMove.Action>) {
        isPerforming = true
        thread.post { [self] in
            if let action = actions.first {
                perform(action)
                return perform(actions.dropFirst())
            }
            isPerforming = false
            if move?.hasEnded == true {
                move = nil
                replaceDeparture(with: SimulatedWorkers.Departure([], migrates: false))
                if !exported.isEmpty { cluster.fail("the move on node \(machine.id) left frozen connections") }
            }
            turn()
        }
    }

    /// The sockets that nobody has taken are closed with their departure.
    private func replaceDeparture(with new: SimulatedWorkers.Departure) {
        for socket in departure.released where socket.state == .released { socket.close() }
        departure = new
    }

    private func perform(_ action: PlannedMove.Action) {
        guard let move, let workers = gateway.workers else { return }
        cluster.observers.willPerform?(action, gateway)
        switch action {
        case .announce(let recipient):
            replaceDeparture(with: SimulatedWorkers.Departure(move.addresses, migrates: recipient != nil))
            workers.announce(departure)
        case .forwarding(let request): gateway.forwarder?.handle(.move(request))
        case .blockIngress(let level, let addresses):
            gateway.perform { $0.addressGuard.blockIngress(level, for: addresses) }
        case .releaseConnections(let overdueSince, let idleDeadline):
            workers.release(departure, overdueSince: overdueSince, idleDeadline: idleDeadline)
        case .endRelease: workers.endDeparture()
        case .resumeReleased:
            workers.adopt(departure.released)
            departure.released = []
        case .export(let resetsOpenConnections): export(resetsOpenConnections: resetsOpenConnections)
        case .exported(let action): perform(action, move)
        case .dropConnections(let addresses): workers.dropConnections(addresses)
        case .transferLeadership(let target): transferLeadership(to: target, move.id)
        case .addLocalRoutes(let addresses): machine.gate.localRoutes.formUnion(addresses)
        case .removeLocalRoutes(let addresses): machine.gate.localRoutes.subtract(addresses)
        case .report(let progress): gateway.request { $0.record(progress) }
        case .countLost(let count): for _ in 0..<count { cluster.count("counted as lost") }
        case .reportCutRequests(let includesOpenConnections):
            let open = includesOpenConnections ? openSockets.count { $0.state != .frozen } : 0
            perform(.countLost(departure.interrupted.count + open))
        case .warn(let warning):
            machine.trace("warns: \(warning)")
            if case .announcementTimedOut = warning { expectedTransfer = nil }
        case .startRoutedForwarding, .stopRoutedForwarding, .reportWaitForVoter: break
        }
    }

    private func transferLeadership(to target: NodeID?, _ move: UInt64) {
        let target = refusesNextTransfer ? machine.id : target
        (refusesNextTransfer, expectedTransfer) = (false, nil)
        gateway.perform { [self] in
            do throws(LeadershipTransferError) { try $0.core.transferLeadership(to: target, at: machine.now) } catch {
                post(.transferRefused(move: move))
            }
        }
    }

    // MARK: Exported connections

    private func export(resetsOpenConnections: Bool) {
        var summary = PlannedMove.Export()
        summary.released = departure.released.count
        for socket in departure.released where socket.state == .released {
            socket.state = socket.isClosedByClient ? .closed : .frozen
            if socket.isClosedByClient {
                summary.closedByClients += 1
            } else {
                exported.append((socket, SimulatedImage(socket)))
            }
        }
        departure.released = []
        let open = resetsOpenConnections ? openSockets.map(\.client) : []
        clientsToReset = (open + departure.interrupted + gateway.rebuilder.pendingResets).filter { client in
            departure.addresses.contains(client.address) && !exported.contains { $0.socket.client === client }
        }
        (summary.captured, summary.sockets) = (exported.count, exported.count)
        inbox.append(.exported(summary))
    }

    /// Follows `ConnectionExporter.perform`.
    private func perform(_ action: PlannedMove.ExportAction, _ move: Departure) {
        let (id, images) = (machine.id, exported.map(\.image))
        let clients = images.map(\.client) + clientsToReset
        switch action {
        case .offer(let recipient):
            offerID = move.id
            let offer = SimulatedOffer(
                move: offerID, addresses: move.addresses, images: images, toReset: clientsToReset)
            cluster.network.sendMoveMessage(from: machine, to: recipient) { $0.importer.handle(offer, by: id) }
            return
        case .retainRecords(let recipient):
            return gateway.rebuilder.store(images.map(\.record), from: recipient, move: offerID)
        case .withdrawOffer(let recipient):
            for image in images { image.isWithdrawn = true }
            gateway.rebuilder.cancel(move: offerID)
            return cluster.network.sendMoveMessage(from: machine, to: recipient) { [offerID] in
                $0.importer.handleWithdrawal(offerID, by: id)
            }
        case .resume(let isOnlyCopy):
            for (socket, image) in exported where socket.state == .frozen {
                if isOnlyCopy || image.isRepeatable && !socket.hasRequest {
                    image.didContinue(on: machine)
                    gateway.workers.adopt([socket])
                } else {
                    socket.state = .released
                    socket.close(sending: .reset)
                }
            }
            gateway.rebuilder.didDrop(clients, expectsAddress: true)
        case .discard: break
        case .abandon(let recipient):
            gateway.rebuilder.store(images.map(\.record), from: recipient, move: offerID)
            gateway.rebuilder.didDrop(clients)
            cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(clients) }
        }
        for (socket, _) in exported where socket.state == .frozen { socket.state = .closed }
        exported = []
    }
}

/// A connection as one export captured it. All copies share this object, which checks how many of them continue.
final class SimulatedImage {
    let client: SimulatedClient
    let position: Int
    let hasRequest: Bool
    let record: ConnectionRebuildRecord
    var isWithdrawn = false
    private var continuedOn: NodeID?

    init(_ socket: SimulatedSocket) {
        (client, position, hasRequest, record) = (socket.client, socket.position, socket.hasRequest, socket.record)
    }

    /// Whether a second copy could neither reuse a nonce nor repeat a request.
    var isRepeatable: Bool { client.kind == .plain && !hasRequest }

    /// If a withdrawal is lost, a repeatable connection may continue on the recipient after the exporter has lost the
    /// address, as it would after a rebuild.
    func didContinue(on machine: SimulatedMachine) {
        if let first = continuedOn, !(isRepeatable && isWithdrawn) {
            machine.cluster.fail("nodes \(first) and \(machine.id) both serve client \(client.number)")
        }
        continuedOn = machine.id
    }
}
