import Posix
import Raft
import VirtualIP

/// Runs `ConnectionForwarding` as `ConnectionForwarder` does. Each action takes time, so a fault can strike between any
/// two.
final class SimulatedForwarder {
    static let pauseTolerance = Nanoseconds.seconds(1)
    private static let batchSize = 2

    private unowned let gateway: SimulatedGateway
    let thread: SimulatedThread
    private(set) var forwarding: ConnectionForwarding
    /// Slows down the messages of forwarding alone. It must not decrease, or they would overtake each other.
    var messageDelay = Nanoseconds.zero
    private var inbox: [ConnectionForwarding.Event] = []
    private var isPerforming = false
    private var isCapturingProbes = false
    private var drain = ConnectionForwarding.Drain()
    private var departure: SimulatedWorkers.Departure?
    private var exported: [(socket: SimulatedSocket, image: SimulatedImage)] = []
    private var arrivals: [NodeID: (batch: UInt64, images: [SimulatedImage])] = [:]
    private var restored: [NodeID: [(socket: SimulatedSocket, image: SimulatedImage)]] = [:]

    private var machine: SimulatedMachine { gateway.machine }
    private var cluster: SimulatedCluster { machine.cluster }

    init(_ gateway: SimulatedGateway) {
        let cluster = gateway.machine.cluster
        self.gateway = gateway
        thread = SimulatedThread(on: gateway.machine)
        forwarding = ConnectionForwarding(timing: cluster.options.timing, isUpgrade: false, seed: cluster.draw())
        gateway.machine.forwardingTable = SimulatedForwardingTable()
        handle(.configured(cluster.addresses))
    }

    private var policy: ConnectionForwarding.Policy {
        let drainTimeout = Nanoseconds.milliseconds(800)
        var policy = ConnectionForwarding.Policy(
            pauseTolerance: Self.pauseTolerance,
            ownerTimeout: gateway.state.drained.contains(machine.id) ? drainTimeout : ConnectionForwarding.maxOwnership,
            stopTimeout: drainTimeout, isStale: false)
        policy.lendsAddresses = cluster.options.isSpread
        policy.holdsWithoutQuorum = cluster.options.holdsWithoutQuorum
        policy.forwardingPeers = Set(cluster.machines.map(\.id))
        return policy
    }

    var takeoverPlans: [IPAddress: ConnectionForwarding.TakeoverPlan] {
        forwarding.takeoverPlans(policy, at: machine.now)
    }

    func handle(_ event: ConnectionForwarding.Event) {
        inbox.append(event)
        wake()
    }

    func wake() { thread.post(turn) }

    func receiveProbe(nonce: UInt32, for address: IPAddress) {
        if isCapturingProbes { handle(.probeArrived(nonce: nonce, for: address)) }
    }

    func receive(_ batch: ConnectionForwarding.Batch, _ images: [SimulatedImage]) {
        arrivals[batch.peer] = (batch.id, images)
        handle(.offered(batch))
    }

    private func turn() {
        guard !isPerforming, let view = gateway.view else { return }
        let released = exported.isEmpty ? departure?.released.first?.client.address : nil
        var events = Array(inbox.prefix(max(inbox.prefix(while: \.canShareTurn).count, 1)))
        inbox.removeFirst(events.count)
        if events.isEmpty, let released { events = [.released(released)] }
        let mac = EthernetAddress([UInt8(machine.index)])
        let conditions = ConnectionForwarding.Conditions(
            now: machine.now, cluster: view, policy: policy,
            links: Dictionary(uniqueKeysWithValues: cluster.addresses.map { ($0, mac) }),
            isFromThisMachine: { _ in false },
            listConnections: flows, listNewConnections: acceptedFlows, isHalfOpen: { _ in false })
        let actions = forwarding.turn(events, conditions)
        if let broken = forwarding.brokenInvariant { cluster.fail("node \(machine.id): \(broken)") }
        perform(actions[...])
    }

    private func flows(to address: IPAddress) -> Set<TCPFlow> {
        let sockets = machine.sockets.filter { socket in
            socket.client.address == address && !restored.values.joined().contains { $0.socket === socket }
        }
        return Set(sockets.map(\.client.flow))
    }

    /// Only a handshake shows a connection to the capture.
    private func acceptedFlows(to address: IPAddress) -> Set<TCPFlow> {
        Set(machine.sockets.filter { $0.client.address == address && $0.hasHandshake }.map(\.client.flow))
    }

    private func perform(_ actions: ArraySlice<ConnectionForwarding.Action>) {
        guard let action = actions.first else {
            isPerforming = false
            if inbox.isEmpty { thread.setTimer(at: forwarding.deadline, turn) } else { wake() }
            return
        }
        isPerforming = true
        thread.post { [self] in
            perform(action)
            guard case .drop(let selection) = action else { return perform(actions.dropFirst()) }
            drop(selection) { [self] in perform(actions.dropFirst()) }
        }
    }

    private func perform(_ action: ConnectionForwarding.Action) {
        let (id, table) = (machine.id, machine.forwardingTable)
        switch action {
        case .send(let message, let node):
            send(to: node) {
                $0.forwarder?.handle(.message(message, from: id))
            }
        case .changeFlows(let node, _, let added, let removed):
            if !table.change(node, added: added, removed: removed) {
                cluster.fail("node \(id) deletes a missing element")
            }
        case .setRules(let rules):
            machine.trace("has the rules \(rules.map { ($0.suppressesResets, $0.isOwner, $0.owners.map(\.node)) })")
            table.rules = rules
        case .grant(let address, let end):
            table.grants[address] = end
            cluster.checkOwners(on: machine)
        case .captureProbes(let isOn): isCapturingProbes = isOn
        case .sendProbes(let nonce, let targets):
            for address in cluster.addresses {
                guard let peer = targets[address].map({ cluster.machines[Int($0.bytes[0])] }),
                    cluster.network.forwardsFrames(from: machine, to: peer)
                else { continue }
                cluster.schedule(in: SimulatedNetwork.quietDelay) {
                    peer.gateway?.forwarder?.receiveProbe(nonce: nonce, for: address)
                }
            }
        case .setDrain(let drain): setDrain(drain)
        case .abort, .drop: break
        case .rebuild(let flows, let node):
            machine.trace("gives up node \(node)")
            gateway.rebuilder.rebuild(flows, of: node)
        case .reset(let records): gateway.rebuilder.reset(lost: records)
        case .share(let records):
            cluster.network.broadcastBulk(from: machine) { $0.rebuilder.handleShared(records, by: id) }
        case .reportMove(let move, let obstacle): gateway.mover.post(.forwarding(move: move, isReady: obstacle == nil))
        case .export(let batch): export(batch)
        case .erase:
            for (socket, _) in exported { socket.state = .closed }
        case .resume(_, let replaysPackets):
            for (socket, image) in exported {
                image.didContinue(on: machine)
                gateway.workers.adopt([socket])
                socket.client.endCapture(replayingTo: replaysPackets ? machine : nil)
            }
            exported = []
        case .finishExport(_, let holder):
            let clients = exported.map(\.socket.client)
            exported = []
            for client in clients { client.endCapture(isRelayed: holder != nil) }
            if holder == nil { abandon(clients) }
            wake()
        case .restore(let batch): restore(batch)
        case .adopt(let batch, let onlyTLS):
            for (socket, image) in restored.removeValue(forKey: batch.peer) ?? [] {
                if onlyTLS, socket.client.kind == .plain {
                    socket.state = .closed
                    abandon([socket.client])
                    continue
                }
                cluster.count("connections migrated in batches")
                image.didContinue(on: machine)
                gateway.workers.adopt([socket])
            }
        case .discard(let batch):
            for (socket, _) in restored.removeValue(forKey: batch.peer) ?? [] { socket.state = .closed }
        }
    }

    private func send(to node: NodeID, _ deliver: @escaping (SimulatedGateway) -> Void) {
        let send = { [self] in cluster.network.sendMoveMessage(from: machine, to: node, deliver) }
        if messageDelay == .zero { send() } else { thread.run(after: messageDelay, send) }
    }

    private func setDrain(_ drain: ConnectionForwarding.Drain) {
        let previous = departure.take()
        self.drain = drain
        if !drain.addresses.isEmpty {
            departure = SimulatedWorkers.Departure(drain.addresses, migrates: drain.migrates, onRelease: wake)
        }
        gateway.workers.setBackground(departure, isFinal: drain.isFinal, returning: previous)
    }

    private func drop(_ selection: ConnectionSelection, then next: @escaping () -> Void) {
        let drain = drain
        setDrain(ConnectionForwarding.Drain())
        gateway.workers.drop(selection) { [self] clients in
            thread.post { [self] in
                machine.trace("drops the clients \(clients.map(\.number))")
                setDrain(drain)
                abandon(clients)
                next()
            }
        }
    }

    private func abandon(_ clients: [SimulatedClient]) {
        cluster.network.broadcastBulk(from: machine) { $0.rebuilder.resetAbsent(clients) }
        gateway.rebuilder.didDrop(clients)
    }

    private func export(_ batch: ConnectionForwarding.Batch) {
        let sockets = (departure?.released ?? []).filter { $0.client.address == batch.address }.prefix(Self.batchSize)
        departure?.released.removeAll { socket in sockets.contains { $0 === socket } }
        for socket in sockets where socket.state == .released {
            if socket.isClosedByClient {
                socket.state = .closed
                continue
            }
            (socket.state, socket.dropsIncoming, socket.client.isCaptured) = (.frozen, true, true)
            exported.append((socket, SimulatedImage(socket)))
        }
        let (images, offered) = (
            exported.map(\.image), ConnectionForwarding.Batch(id: batch.id, address: batch.address, peer: machine.id)
        )
        inbox.insert(.exported(images.map(\.client.flow), timeout: .milliseconds(300)), at: 0)
        if images.isEmpty { return }
        machine.trace("offers the clients \(images.map(\.client.number)) to node \(batch.peer)")
        send(to: batch.peer) { $0.forwarder?.receive(offered, images) }
        cluster.observers.didOfferBatch?(machine, cluster.machine(batch.peer))
    }

    private func restore(_ batch: ConnectionForwarding.Batch) {
        guard let (id, images) = arrivals[batch.peer], id == batch.id,
            images.allSatisfy({ machine.socket(of: $0.client) == nil })
        else { return inbox.insert(.restored(batch, nil), at: 0) }
        restored[batch.peer] = images.map { image in
            let socket = SimulatedSocket(of: image.client, on: machine, .frozen, position: image.position)
            (socket.hasRequest, socket.dropsIncoming) = (image.hasRequest, true)
            return (socket, image)
        }
        inbox.insert(.restored(batch, images.map(\.client.flow)), at: 0)
    }
}

/// A machine's `ForwardingTable`.
final class SimulatedForwardingTable {
    var rules: [ConnectionForwarding.Rules] = []
    var grants: [IPAddress: Instant] = [:]
    private var flows: [NodeID: Set<TCPFlow>] = [:]

    /// Returns false if the kernel would refuse the change.
    func change(_ node: NodeID, added: [TCPFlow], removed: [TCPFlow]) -> Bool {
        defer { flows[node, default: []].formUnion(added) }
        return removed.allSatisfy { flows[node]?.remove($0) != nil }
    }

    private func rule(for address: IPAddress) -> ConnectionForwarding.Rules? { rules.first { $0.address == address } }

    func isGranted(_ address: IPAddress, at now: Instant) -> Bool {
        !grants.isEmpty && grants[address].map { now < $0 } == true && rule(for: address)?.isOwner == true
    }

    func suppressesResets(from address: IPAddress) -> Bool { rule(for: address)?.suppressesResets == true }

    func owner(of client: SimulatedClient) -> NodeID? {
        rule(for: client.address)?.owners.first { flows[$0.node]?.contains(client.flow) == true }?.node
    }
}
