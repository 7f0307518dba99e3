import CLinux
import Glibc
import Posix
import Raft
import Synchronization

/// The state of the `ConnectionForwarder` thread, which performs the actions of `ConnectionForwarding`.
final class ForwarderLoop {
    /// The view is published a moment after the consensus thread has posted its events.
    private static let viewDelay = Nanoseconds.milliseconds(2)
    private static let probeCopies = 3

    private let forwarder: ConnectionForwarder
    private let host: any ConnectionForwardingDelegate
    private let rebuilder: ConnectionRebuilder
    private let stats: ConnectionMigrationStats
    private var isUpgrade: Bool
    private var forwarding: ConnectionForwarding
    private var kernel: ForwardingKernel
    private let exporter: BatchExporter
    private var importer: BatchImporter
    private let probes = PacketCaptures()
    private var isCapturingProbes = false
    private var firewall = FirewallCheck()
    private let handshakes = PacketCaptures(includesOutgoing: true)
    /// The connections that have opened since a move was announced, or nil if they are unknown.
    private var newFlows: Set<TCPFlow>?
    /// The kernel walks all its sockets for a listing, so one serves all addresses in a turn.
    private var listing = (flows: [IPAddress: [TCPFlow]](), halfOpen: Set<TCPFlow>(), isFresh: false)
    private var grants: [IPAddress: Instant] = [:]
    private var lastFallback: String?
    private var status: ForwardingStatus?
    private var reportedRepairFailure: SystemError?

    init(
        _ forwarder: ConnectionForwarder, _ options: ConnectionForwarder.Options, _ filter: OutgoingTCPResetFilter,
        _ rebuilder: ConnectionRebuilder, stats: ConnectionMigrationStats
    ) {
        self.forwarder = forwarder
        self.rebuilder = rebuilder
        self.stats = stats
        (host, isUpgrade) = (options.host, options.isUpgrade)
        forwarding = ConnectionForwarding(timing: options.timing, isUpgrade: isUpgrade, seed: .random(in: 0 ... .max))
        kernel = ForwardingKernel(mainInterface: options.interface, through: filter)
        exporter = BatchExporter(host, rebuilder, stats: stats) { forwarder.wake.signal() }
        importer = BatchImporter(host, stats: stats, tracking: ConnectionTracking(through: filter))
    }

    private var ports: ServedPorts { forwarder.ports.withLock { $0 } }

    func run() {
        var (messages, recheckAt): ([ConnectionForwarder.Message], Instant) = ([], .distantFuture)
        while true {
            let deadline = host.view == nil ? .now() + .milliseconds(10) : min(forwarding.deadline, kernel.nextCheck)
            let ready = Poll.wait(
                forInput: [forwarder.wake.raw, forwarder.mailbox.descriptor] + probes.descriptors,
                until: min(deadline, exporter.deadline, recheckAt))
            recheckAt = ready[0].isEmpty ? .distantFuture : .now() + Self.viewDelay
            forwarder.wake.clear()
            messages += forwarder.mailbox.drain()
            for case .stop(let isUpgrade) in messages { return stop(isUpgrade: isUpgrade) }
            if host.view == nil { continue }
            // Frames go first, because their probes could time out while the kernel follows the other messages.
            handle(takeProbeFrames())
            if firewall.dropsPackets(under: grants, on: kernel.links, of: forwarding.ownedFlows) {
                turn([.inputFiltered])
            }
            handle(messages)
            messages = []
            kernel.checkIfDue(flows: forwarding.forwardedFlows)
            turn(exporter.nextAddress().map { [.released($0)] } ?? [])
            if !isCapturingProbes { probes.close() }
            reportStatus()
        }
    }

    private func takeProbeFrames() -> [ConnectionForwarder.Message] {
        probes.takePackets().compactMap { packet, bytes in
            PathProbe.nonce(of: bytes, to: packet.destination).map {
                .event(.probeArrived(nonce: $0, for: packet.destination))
            }
        }
    }

    private func stop(isUpgrade: Bool) {
        exporter.setDrain(ConnectionForwarding.Drain())
        exporter.resume(replaysPackets: false)
        host.setGrants([:])
        kernel.stop(isUpgrade: isUpgrade)
    }

    private func handle(_ messages: [ConnectionForwarder.Message]) {
        var shared: [ConnectionForwarding.Event] = []
        for message in messages {
            if case .event(let event) = message, event.canShareTurn {
                shared.append(event)
                continue
            }
            if !shared.isEmpty { turn(shared) }
            shared = []
            handle(message)
        }
        if !shared.isEmpty { turn(shared) }
    }

    private func handle(_ message: ConnectionForwarder.Message) {
        switch message {
        case .event(.configured(let addresses)):
            kernel.networks = forwarder.networks.withLock { $0 }
            let added = addresses.filter { !kernel.addresses.contains($0) }
            if !isUpgrade, !added.isEmpty { destroyOrphans(of: added) }
            // The sets of an address that is removed are emptied first.
            kernel.configure(kernel.addresses + added, isUpgrade: isUpgrade)
            kernel.checkIfDue(flows: forwarding.forwardedFlows)
            turn([.configured(addresses)])
            if kernel.addresses != addresses { kernel.configure(addresses, isUpgrade: isUpgrade) }
            isUpgrade = isUpgrade && addresses.isEmpty
        case .event(.move(let request)):
            if case .announce(let move, _, _) = request {
                kernel.refreshHostAddresses()
                kernel.checkIfDue(flows: forwarding.forwardedFlows)
                // No announcement would be sent, so the move would wait for a confirmation in vain.
                if kernel.failure != nil { return reportMove(move, obstacle: nil) }
            }
            captureHandshakes(for: request)
            turn([.move(request)])
        case .event(let event):
            if case .held = event { kernel.checkCarriers() }
            turn([event])
        case .batch(.tunnels(let chunk), let node), .batch(.tunnelsWithKeys(let chunk), let node):
            importer.receive(chunk, from: node)
        case .batch(.offer(let offer), let node):
            guard let batch = importer.receive(offer, from: node) else { return }
            turn([.offered(batch)])
            importer.forgetArrival(from: node)
        case .batch(.tunnelsReceived(let batch, let bytes), let node):
            exporter.handleReceipt(of: batch, bytes: bytes, from: node)
        case .batch, .stop: break
        }
    }

    private func destroyOrphans(of addresses: [IPAddress]) {
        kernel.refreshHostAddresses()
        let unused = addresses.filter { !kernel.isHostAddress($0) }
        try? SocketDiagnostics(ofGatewayWith: ports).destroyOrphans(of: Set(unused))
    }

    /// Listing thousands of sockets again would take tens of milliseconds, during which new clients are blocked.
    private func captureHandshakes(for request: ConnectionForwarding.MoveRequest) {
        let flows = handshakes.takePackets().compactMap(\.segment.flow).map { TCPFlow(local: $0.peer, peer: $0.local) }
        guard case .announce = request else {
            newFlows?.formUnion(flows.filter { [ports] in ports.includes(local: $0.local, peer: $0.peer) })
            return handshakes.close()
        }
        do throws(SystemError) {
            for link in Set(kernel.links.values) {
                try handshakes.capture(on: link.index, filter: PacketCaptures.outgoingHandshakes)
            }
            newFlows = []
        } catch { newFlows = nil }
    }

    private func turn(_ events: [ConnectionForwarding.Event]) {
        guard let cluster = host.view else { return }
        listing.isFresh = false
        let policy = host.forwardingPolicy
        let conditions = ConnectionForwarding.Conditions(
            now: .now(), cluster: cluster, policy: policy, links: kernel.workingLinks,
            isFromThisMachine: kernel.isOffLink, listConnections: list,
            listNewConnections: { [self] address in newFlows?.filter { $0.local.ip == address } ?? list(address) },
            isHalfOpen: { [self] in listing.halfOpen.contains($0) })
        let actions = forwarder.snapshot.withLock { snapshot in
            // While the snapshot refers to the sets of connections, each change would copy them.
            snapshot.plans = [:]
            let actions = forwarding.turn(events, conditions)
            snapshot = ConnectionForwarder.Snapshot(
                plans: forwarding.takeoverPlans(policy, at: conditions.now), keptAddresses: forwarding.keptAddresses,
                ownedConnections: forwarding.status.ownedConnections, pendingResets: forwarding.pendingResets)
            return actions
        }
        for event in actions.compactMap(perform) { turn([event]) }
        if case let current = forwarding.grants, current != grants {
            grants = current
            host.setGrants(current)
        }
    }

    private func list(_ address: IPAddress) -> Set<TCPFlow> {
        if !listing.isFresh { refreshListing() }
        return Set(listing.flows[address] ?? []).subtracting(importer.uncommittedFlows)
    }

    /// If the kernel cannot say, the last listing stands, because an empty one would end the forwarding.
    private func refreshListing() {
        do throws(SystemError) {
            let (flows, halfOpen) = try SocketDiagnostics(ofGatewayWith: ports).unfinishedFlows(
                to: Set(kernel.addresses))
            listing = (Dictionary(grouping: flows, by: \.local.ip), halfOpen, true)
        } catch { Log.warning("vip: cannot list open connections: \(error)") }
    }

    private func perform(_ action: ConnectionForwarding.Action) -> ConnectionForwarding.Event? {
        switch action {
        case .send(let message, let node):
            // No peer may rely on a kernel that has not followed.
            if kernel.failure == nil { host.send(.forwarding(message), to: [node]) }
        case .changeFlows(let node, let address, let added, let removed):
            kernel.changeFlows(of: node, address, added: added, removed: removed)
        case .setRules(let rules): kernel.setRules(rules)
        case .grant(let address, let end): kernel.grant(address, until: end)
        case .captureProbes(let isOn):
            isCapturingProbes = isOn
            for link in Set(kernel.links.values) where isOn {
                try? probes.capture(on: link.index, filter: PathProbe.filter)
            }
        case .sendProbes(let nonce, let targets):
            for (address, mac) in targets {
                guard let link = kernel.links[address], let packet = PathProbe.packet(nonce: nonce, to: address) else {
                    continue
                }
                for _ in 0..<Self.probeCopies { probes.send(packet, on: link.index, to: mac) }
            }
        case .setDrain(let drain): exporter.setDrain(drain)
        case .drop(let selection): drop(selection)
        case .abort(let flows): abort(flows)
        case .rebuild(let flows, let node): rebuilder.rebuild(flows, of: node)
        case .reset(let records): rebuilder.reset(records)
        case .share(let records):
            for message in ConnectionRebuildRecordBatch.messages(sharing: records) {
                host.send(message, to: host.view?.connectedPeers ?? [])
            }
        case .reportMove(let move, let obstacle): reportMove(move, obstacle: obstacle)
        case .export(let batch):
            let (flows, timeout) = atWorkerPriority {
                exporter.export(batch, on: kernel.links[batch.address]?.index ?? 0)
            }
            return .exported(flows, timeout: timeout)
        case .erase: exporter.erase()
        case .resume(_, let replaysPackets): exporter.resume(replaysPackets: replaysPackets)
        case .finishExport(_, let holder): exporter.finish(relayingTo: holder)
        case .restore(let batch): return .restored(batch, atWorkerPriority { importer.restore(batch) })
        case .adopt(let batch, let onlyTLS): rebuilder.abandon(importer.adopt(batch, onlyTLS: onlyTLS))
        case .discard(let batch): importer.discard(batch)
        }
        return nil
    }

    private func reportMove(_ move: UInt64, obstacle: ConnectionForwarding.MoveObstacle?) {
        lastFallback = obstacle?.description ?? kernelObstacle
        forwarder.onMoveReport.withLock { $0 }?.call(move, lastFallback == nil)
        if let lastFallback {
            Log.warning("vip: connections cannot stay on this node in this move, because \(lastFallback)")
        }
    }

    /// With a raised priority, the migration of many connections would keep the workers from new clients.
    private func atWorkerPriority<Result>(_ body: () -> Result) -> Result {
        _ = clinux_set_thread_nice(getpriority(__priority_which_t(PRIO_PROCESS.rawValue), id_t(getpid())))
        defer { ThreadPriority.raiseBelowConsensus() }
        return body()
    }

    private func abort(_ flows: Set<TCPFlow>) {
        let addresses = Set(flows.map(\.local.ip))
        stats.addLost((try? SocketDiagnostics().destroyConnections(to: addresses, where: flows.contains)) ?? 0)
        rebuilder.abandon(Array(flows))
        Log.warning(
            "vip: reset \(flows.count) connections from a holder's own machine, or from behind another interface")
    }

    private func drop(_ selection: ConnectionSelection) {
        refreshListing()
        let before = selection.addresses.flatMap(list)
        exporter.withDrainSuspended { host.drop(selection) }
        try? destroySockets(of: selection)
        refreshListing()
        let remaining = Set(selection.addresses.flatMap(list))
        let dropped = before.filter { selection.includes($0, isRebuildable: !remaining.contains($0)) }
        if dropped.isEmpty { return }
        UnresolvedNeighbour.discardQueuedPackets()
        Log.info("vip: dropped \(dropped.count) connections that another node has rebuilt, or that it does not forward")
        rebuilder.abandon(dropped)
    }

    /// The old process of an upgrade may have some of the connections, and the kernel those that are closing. They would
    /// retransmit their response while another node sends its own.
    private func destroySockets(of selection: ConnectionSelection) throws(SystemError) {
        switch selection {
        case .all(let addresses):
            stats.addLost(try SocketDiagnostics(ofGatewayWith: ports).destroyConnections(to: addresses))
        case .flows(let address, let flows):
            _ = try SocketDiagnostics().destroyConnections(to: [address], where: flows.contains)
        case .rebuildable(let address, _):
            try SocketDiagnostics(ofGatewayWith: host.plainHTTPPorts).destroyOrphans(of: [address])
        }
    }

    private var kernelObstacle: String? { kernel.failure.map { "its kernel has refused a change: \($0)" } }

    private func reportStatus() {
        if kernel.repairFailure != reportedRepairFailure {
            reportedRepairFailure = kernel.repairFailure
            host.reportForwardingRules(failure: reportedRepairFailure)
        }
        var current = forwarding.status
        (current.obstacle, current.lastFallback) = (current.obstacle ?? kernelObstacle, lastFallback)
        guard current != status else { return }
        if let obstacle = current.obstacle, obstacle != status?.obstacle {
            Log.warning("vip: this node cannot forward connections, because \(obstacle)")
        }
        if (current.ownedConnections > 0) != ((status?.ownedConnections ?? 0) > 0) {
            Log.info(
                current.ownedConnections > 0
                    ? "vip: \(current.ownedConnections) connections stay on this node without their address"
                    : "vip: no connection is left on this node without its address")
        }
        status = current
        host.report(current)
    }
}
