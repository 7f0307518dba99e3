import Posix
import Raft
import VirtualIP

struct SimulatedOffer {
    var move: UInt64
    var addresses: Set<IPAddress>
    var images: [SimulatedImage]
    var toReset: [SimulatedClient]
}

/// Runs `ImportedConnections` as `ConnectionImporter` does.
final class SimulatedImporter {
    private final class Restored: ImportedConnection {
        let image: SimulatedImage
        let socket: SimulatedSocket

        init(_ image: SimulatedImage, on machine: SimulatedMachine) {
            self.image = image
            socket = SimulatedSocket(of: image.client, on: machine, .frozen, position: image.position)
            socket.hasRequest = image.hasRequest
        }

        deinit { if socket.state == .frozen { socket.state = .closed } }

        var address: IPAddress { image.client.address }
    }

    /// The time that keepalive takes to end a stale socket.
    static let keepaliveTimeout = Nanoseconds.seconds(4)

    private unowned let gateway: SimulatedGateway
    let thread: SimulatedThread
    private var imports = ImportedConnections<Restored>()

    private var machine: SimulatedMachine { gateway.machine }

    init(_ gateway: SimulatedGateway) {
        self.gateway = gateway
        thread = SimulatedThread(on: gateway.machine)
    }

    func handle(_ offer: SimulatedOffer, by node: NodeID) {
        thread.post { [self] in
            if offer.images.contains(where: { $0.client.kind == .tls }) {
                imports.expect(offer.move, by: node)
            }
            guard gateway.view?.acceptsOffer(from: node, for: offer.addresses) == true else { return }
            machine.trace("accepts \(offer.images.count) connections from node \(node)")
            let superseded = imports.takeSuperseded(by: offer.move, of: node, for: offer.addresses).map(\.image.client)
            if !superseded.isEmpty { gateway.rebuilder.resetAbsent(superseded.sorted { $0.number < $1.number }) }
            _ = imports.beginBatch(of: offer.move, by: node, at: machine.now)
            imports.add(offer.images.map { Restored($0, on: machine) }, of: offer.move, by: node)
            for image in offer.images { image.client.didBecomeKnown(to: gateway, by: offer.move) }
            gateway.rebuilder.handle(offer, by: node)
            reply(.acknowledged(move: offer.move, by: machine.id), to: node)
            turn()
        }
    }

    func handleWithdrawal(_ move: UInt64, by node: NodeID) {
        thread.post { [self] in
            machine.trace("drops the offer of node \(node)")
            switch imports.withdraw(move, by: node) {
            case .discarded: reply(.discarded(move: move, by: machine.id), to: node)
            case .neverReceived: reply(.neverReceived(move: move, by: machine.id), to: node)
            case .continued: break
            }
            gateway.rebuilder.cancel(move: move)
        }
    }

    private func reply(_ event: PlannedMove.Event, to node: NodeID) {
        machine.cluster.network.sendMoveMessage(from: machine, to: node) { $0.mover.post(event) }
    }

    private func turn() {
        guard let view = gateway.view else { return }
        let (timely, late) = imports.take(for: gateway.held, at: machine.now)
        for restored in timely + late where restored.socket.state == .frozen {
            machine.cluster.count("connections migrated")
            restored.image.didContinue(on: machine)
            gateway.workers.adopt([restored.socket])
        }
        for socket in late.map(\.socket) {
            machine.cluster.schedule(after: Self.keepaliveTimeout) {
                socket.client.receiveKeepalive(from: socket)
            }
        }
        let expired = imports.expire(at: machine.now, view.isHeldElsewhere).map(\.image.client).sorted {
            $0.number < $1.number
        }
        if !expired.isEmpty {
            machine.cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(expired) }
            gateway.rebuilder.store(
                ConnectionRebuildRecord.all(of: expired.map(\.flow)), from: machine.id, move: machine.cluster.draw())
        }
        thread.setTimer(at: imports.isEmpty ? .distantFuture : machine.now + .milliseconds(1), turn)
    }
}

/// Runs the table of records and the ownership tracker as `ConnectionRebuilder` does. Probes take no time.
final class SimulatedRebuilder {
    private unowned let gateway: SimulatedGateway
    let thread: SimulatedThread
    private var records = ConnectionRebuildRecordTable()
    private var tracker = VirtualIPOwnershipTracker()
    private(set) var pendingResets: [SimulatedClient] = []

    private var machine: SimulatedMachine { gateway.machine }

    init(_ gateway: SimulatedGateway) {
        self.gateway = gateway
        thread = SimulatedThread(on: gateway.machine)
    }

    private func client(of record: ConnectionRebuildRecord) -> SimulatedClient { client(of: record.flow) }
    private func client(of flow: TCPFlow) -> SimulatedClient { machine.cluster.clients[Int(flow.peer.port)] }

    func handleShared(_ shared: [ConnectionRebuildRecord], by node: NodeID) {
        store(shared, from: node, move: nil)
        thread.post { [self] in abandon(tracker.concede(shared.map(\.local.ip), at: machine.now)) }
    }

    func handle(_ offer: SimulatedOffer, by node: NodeID) {
        thread.post { [self] in records.supersedeRecords(for: offer.addresses, by: offer.move) }
        store(ConnectionRebuildRecord.all(of: offer.toReset.map(\.flow)), from: node, move: offer.move)
    }

    func store(_ stored: [ConnectionRebuildRecord], from node: NodeID, move: UInt64?) {
        thread.post { [self] in
            _ = records.insert(stored, from: node, move: move, at: machine.now)
            for record in stored { client(of: record).didBecomeKnown(to: gateway, by: move) }
        }
    }

    func cancel(move: UInt64) {
        thread.post { [self] in
            records.cancel(move: move)
            for client in machine.cluster.clients { client.didCancel(move, on: gateway) }
        }
    }

    func resetAbsent(_ clients: [SimulatedClient]) {
        thread.post { [self] in resetAbandoned(adding: clients) }
    }

    private func resetAbandoned(adding clients: [SimulatedClient]) {
        records.insertAbandoned(clients.map(\.flow).filter { !tracker.held.contains($0.local.ip) }, at: machine.now)
        let flows = tracker.takeAbandoned(adding: clients.map(\.flow), at: machine.now)
        let reported = flows.map(client).sorted { $0.number < $1.number }
        let absent = reported.filter { machine.socket(of: $0) == nil }
        reset(absent)
        if !absent.isEmpty { gateway.forwarder?.handle(.resetting(absent.map(\.flow))) }
    }

    /// Reports the connections that this node's own move has closed.
    func didDrop(_ clients: [SimulatedClient], expectsAddress: Bool = false) {
        thread.post { [self] in
            if expectsAddress, case let lost = clients.filter({ !tracker.held.contains($0.address) }), !lost.isEmpty {
                machine.cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(lost) }
            }
            tracker.recordDropped(clients.map(\.flow))
        }
        resetAbsent(clients)
    }

    func setHeld(_ addresses: [IPAddress]) {
        thread.post { [self] in
            let gained = tracker.setHeld(Set(addresses))
            tracker.recordDropped(pendingResets.map(\.flow))
            if gateway.forwarder != nil, case let unfinished = pendingResets.filter({ !addresses.contains($0.address) })
            {
                machine.cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(unfinished) }
            }
            pendingResets.removeAll { !addresses.contains($0.address) }
            let conceded = tracker.concedeContested(at: machine.now)
            let plans = gateway.forwarder?.takeoverPlans.filter { gained.contains($0.key) } ?? [:]
            let taken = records.takeRecords(for: gained, following: plans, at: machine.now).records
            let defersResets = plans.values.contains(where: \.awaitsOwner)
            let isSkipped = defersResets && taken.allSatisfy { plans[$0.local.ip]?.hasOwnerReturned == true }
            let remaining = isSkipped ? taken : rebuild(taken, defersResets: defersResets)
            let restored = Set(taken.map(\.flow).filter { machine.socket(of: client(of: $0)) != nil })
            for address in addresses where gained.contains(address) {
                gateway.forwarder?.handle(
                    .rebuilt(
                        address, restored: restored.filter { $0.local.ip == address },
                        remaining: remaining.filter { $0.local.ip == address }))
            }
            resetAbandoned(adding: [])
            abandon(conceded)
        }
    }

    func rebuild(_ flows: Set<TCPFlow>, of node: NodeID) {
        thread.post { [self] in
            let taken = records.takeRecords(of: flows, ownedBy: node, at: machine.now)
            guard flows.allSatisfy({ tracker.held.contains($0.local.ip) }) else { return reset(lost: taken) }
            _ = rebuild(taken, defersResets: false)
        }
    }

    func reset(lost: [ConnectionRebuildRecord]) {
        thread.post { [self] in
            let clients = lost.map(client).sorted { $0.number < $1.number }
            tracker.recordDropped(clients.map(\.flow))
            if case let others = clients.filter({ !tracker.held.contains($0.address) }), !others.isEmpty {
                machine.cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(others) }
                resetAbandoned(adding: others)
            }
            reset(clients)
        }
    }

    /// Returns the records whose reset is deferred.
    private func rebuild(_ unsorted: [ConnectionRebuildRecord], defersResets: Bool) -> [ConnectionRebuildRecord] {
        let taken = unsorted.sorted { $0.peer.port < $1.peer.port }
        if case let evidence = ConnectionRebuildRecord.takeoverEvidence(taken), !evidence.isEmpty {
            machine.cluster.network.broadcastBulk(from: machine) { [id = machine.id] in
                $0.rebuilder.handleShared(evidence, by: id)
            }
        }
        return taken.filter { record in
            if restore(record) { return false }
            if !defersResets { reset([client(of: record)]) }
            return defersResets
        }
    }

    private func restore(_ record: ConnectionRebuildRecord) -> Bool {
        let client = client(of: record)
        guard client.state == .idle || client.state == .sending, client.isReachable(from: machine),
            machine.forwardingTable.owner(of: client) == nil, record.idleState?.sendSequence == UInt32(client.position)
        else { return false }
        machine.cluster.count("connections rebuilt")
        machine.trace("rebuilds client \(client.number)")
        gateway.workers.adopt([SimulatedSocket(of: client, on: machine, .frozen, position: client.position)])
        return true
    }

    /// A probe makes the client send an ACK, which the kernel answers with an RST unless it has the connection.
    private func reset(_ clients: [SimulatedClient]) {
        pendingResets = (pendingResets + clients).filter { $0.isOpen && tracker.held.contains($0.address) }
        pendingResets.removeAll { client in
            guard client.isReachable(from: machine), machine.sendsResets(from: client.address) else { return false }
            // The client's ACK goes to the owner, until its report ends the forwarding.
            if machine.forwardingTable.owner(of: client) != nil { return false }
            if machine.socket(of: client) == nil { client.end(.reset) }
            return true
        }
        thread.setTimer(at: pendingResets.isEmpty ? .distantFuture : machine.now + .milliseconds(50)) { [self] in
            reset([])
        }
    }

    private func abandon(_ conceded: Set<IPAddress>) {
        let addresses = conceded.subtracting(gateway.held)
        if addresses.isEmpty { return }
        machine.trace("concedes \(addresses.count) addresses")
        gateway.forwarder?.handle(.conceded(conceded))
        let ending = addresses.subtracting(gateway.forwarder?.forwarding.keptAddresses ?? [])
        let dropped = tracker.takeDropped(to: conceded)
        let clients = machine.cluster.clients.filter {
            ending.contains($0.address) && machine.socket(of: $0) != nil
                || addresses.contains($0.address) && dropped.contains($0.flow)
        }
        gateway.workers.dropConnections(ending)
        machine.cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(clients) }
        resetAbandoned(adding: clients)
    }
}
