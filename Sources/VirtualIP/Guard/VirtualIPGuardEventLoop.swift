import CLinux
import Glibc
import Posix
import Raft

/// The event loop of the guard process. It executes one gateway's commands, and releases the virtual addresses when the
/// lease expires or the gateway exits.
final class VirtualIPGuardEventLoop {
    /// The guard process preserves a dead gateway's client connections if it notices the exit within this time after
    /// the lease's expiry. It may notice late, because the kernel frees a process's memory before it closes the
    /// descriptors.
    private static let exitDetectionGrace = Nanoseconds.seconds(1)
    /// How long the guard process keeps trying to remove the virtual addresses after the gateway has exited.
    private static let removalTimeout = Nanoseconds.seconds(10)

    private let interface: String
    private let channel: VirtualIPGuardChannel
    private let provider: any VirtualIPProvider
    private let manager: VirtualIPClaimDriver
    private let timer: TimerDescriptor
    private let linkChanged: WakeEventBox
    private var command = MessageToVirtualIPGuard(sequence: 0, lease: nil, isShuttingDown: false)
    private var noticePeers: ReleaseNoticeRecipients?
    private var schedule = VirtualIPReleaseNoticeSchedule()
    /// The share under which the addresses were last held. A later command must not change what a notice means.
    private var noticeShare = VirtualIPsToHold.all
    private var gatewayExitedAt: Instant?
    /// The reason why the gateway should resign as leader, kept until the guard process has managed to report it.
    private var resignation: VirtualIPClaimStateMachine.Reason?
    private var needsReport = true
    private var reportedFence: VirtualIPFenceKind?
    private var reportedProblems: [VirtualIPProblem]? = []
    private let noticeSocket: ReleaseNoticeSocket
    /// The duplicates of the gateway's client sockets that keep connections alive if the gateway is killed, or nil if
    /// the gateway passes none.
    private var store: GuardDescriptorStore?
    /// A duplicate of the gateway's `OutgoingTCPResetFilter` socket, held so that the gateway's exit does not wait for the kernel
    /// to close it.
    private var resetFilterSocket: ReceivedDescriptor?
    private var lastHeld: (addresses: [IPAddress], lease: LeaderLease)?
    /// The client connections of a gateway that exited while it held their virtual addresses, or shortly afterwards.
    /// They are offered to another gateway once the addresses are removed.
    private var pendingOrphans: PendingOrphans?
    private var orphans: OrphanConnectionExporter?

    init(_ target: VirtualIPGuardTarget, _ channel: VirtualIPGuardChannel) throws(VirtualIPError) {
        let linkChanged = try Self.mapErrors { () throws(SystemError) in try WakeEventBox() }
        interface = target.interface
        self.linkChanged = linkChanged
        noticeSocket = try Self.mapErrors { () throws(SystemError) in try ReleaseNoticeSocket() }
        timer = try Self.mapErrors { () throws(SystemError) in try TimerDescriptor() }
        provider = try target.makeProvider(fallbackFence: .guard) {
            linkChanged.event.signal()
        }
        manager = VirtualIPClaimDriver(provider: provider)
        self.channel = channel
    }

    private static func mapErrors<Value: ~Copyable>(
        _ body: () throws(SystemError) -> Value
    ) throws(VirtualIPError) -> Value {
        do throws(SystemError) { return try body() } catch {
            throw VirtualIPError("cannot start the guard of the virtual addresses: \(error)", hint: error.hint)
        }
    }

    /// Runs the guard process's event loop until the gateway has exited and its virtual addresses are removed.
    ///
    /// - Returns: The exporter of the client connections that the gateway left behind, if there are any.
    func serve() -> OrphanConnectionExporter? {
        while true {
            let next = turn(.now())
            if isFinished { return orphans }
            timer.arm(at: next)
            Poll.wait(forInput: [gatewayExitedAt == nil ? channel.raw : -1, timer.raw, linkChanged.event.raw])
            timer.clear()
            linkChanged.event.clear()
            receiveCommands()
        }
    }

    private var isFinished: Bool {
        guard let gatewayExitedAt else { return false }
        let isDone = manager.isClear && schedule.nextDeadline == .distantFuture
        return isDone || Instant.now() - gatewayExitedAt > Self.removalTimeout
    }

    /// Runs one iteration of the guard process's event loop: claims or releases virtual addresses, notifies other nodes
    /// and reports to the gateway. Returns the time at which the next iteration is due.
    private func turn(_ now: Instant) -> Instant {
        let isGatewayGone = gatewayExitedAt != nil
        let lease = isGatewayGone || command.isShuttingDown ? nil : command.lease
        let turn = manager.turn(
            now: now, lease: lease, share: command.share, isShuttingDown: command.isShuttingDown || isGatewayGone)
        if let lease, !manager.held.isEmpty { lastHeld = (manager.held, lease) }
        sendDueNotice(servesAddresses: !manager.isClear, at: now)
        if manager.isClear { offerOrphans() }
        resignation = turn.resignation ?? resignation
        if turn.didHeldAddressesChange || resignation != nil || manager.fence != reportedFence { needsReport = true }
        if needsReport, !isGatewayGone { report() }
        if manager.problems != reportedProblems, !isGatewayGone,
            channel.send(MessageFromVirtualIPGuard.problems(manager.problems).encoded())
        {
            reportedProblems = manager.problems
        }
        let end = gatewayExitedAt.map { $0 + Self.removalTimeout + .milliseconds(1) } ?? .distantFuture
        return min(turn.nextDeadline, schedule.nextDeadline, end)
    }

    private func sendDueNotice(servesAddresses: Bool, at now: Instant) {
        if servesAddresses { noticeShare = command.share }
        schedule.update(
            holdsAddresses: servesAddresses, lease: command.isShuttingDown ? nil : command.lease?.term,
            isGatewayGone: gatewayExitedAt != nil, now: now)
        if let due = schedule.takeDue(at: now), let noticePeers { send(due.cause, of: due.term, to: noticePeers) }
    }

    private func send(_ cause: VirtualIPReleaseNotice.Cause, of term: Term, to noticePeers: ReleaseNoticeRecipients) {
        guard
            var notice = VirtualIPReleaseNotice(node: noticePeers.node, term: term, cause: cause, holding: noticeShare)
        else { return }
        notice.connections = pendingOrphans.map { UInt32(max($0.count, 1)) } ?? 0
        for peer in noticePeers.peers { noticeSocket.send(notice.encoded(key: noticePeers.key), to: peer) }
    }

    private func report() {
        var state = MessageFromVirtualIPGuard.State(
            sequence: command.sequence, fence: manager.fence, held: manager.held,
            holdsUntil: command.lease?.validUntil ?? .zero,
            pendingRemoval: Array(manager.occupied.subtracting(manager.held)), ingressBlock: manager.ingressBlock,
            resignation: resignation)
        state.localLease =
            switch command.share.tenure {
            case .sole, .shared, .borrowed: .unused
            case .alone: .inUse
            case .anycast: .anycast
            }
        guard channel.send(MessageFromVirtualIPGuard.state(state).encoded()) else { return }
        needsReport = false
        reportedFence = state.fence
        resignation = nil
    }

    private func receiveCommands() {
        while gatewayExitedAt == nil {
            switch channel.receive() {
            case .wouldBlock: return
            case .closed:
                Log.info("guard: the gateway process ended")
                gatewayExitedAt = .now()
                (provider as? RoutedVirtualIPProvider)?.abandonMoves()
                recordOrphans()
            case .datagram(let bytes, let descriptors):
                if !descriptors.isEmpty { startDescriptorStore(descriptors) }
                do throws(BinaryDecodingError) { handle(try MessageToVirtualIPGuard(decoding: bytes)) } catch {
                    Log.error("guard: cannot read the gateway's message: \(error)")
                }
            }
        }
    }

    private func handle(_ command: MessageToVirtualIPGuard) {
        let previous = self.command
        self.command = command
        needsReport = true
        if let noticePeers = command.noticePeers { self.noticePeers = noticePeers }
        if let addresses = command.addresses {
            manager.setNetworks(command.networks)
            manager.configure(addresses: addresses, ports: [])
        }
        // The addresses may come from the new gateway process of an upgrade, which has not heard of the problems.
        if command.addresses != nil, !manager.problems.isEmpty { reportedProblems = nil }
        guard command.ingressBlock != previous.ingressBlock || command.blockedAddresses != previous.blockedAddresses
        else { return }
        manager.blockIngress(command.ingressBlock, for: Set(command.blockedAddresses))
        // The gateway is moving connections to another node, from which they may soon return, so close this process's
        // duplicates of their sockets now.
        if command.ingressBlock == .everything { store?.sweepNow() }
    }
}

/// Wraps a `WakeEvent` in a reference so that several threads can share it.
private final class WakeEventBox: Sendable {
    let event: WakeEvent
    init() throws(SystemError) { event = try WakeEvent() }
}

/// Preserves client connections when their gateway is killed.
extension VirtualIPGuardEventLoop {
    private struct PendingOrphans {
        var addresses: Set<IPAddress>
        /// The connections that the kernel knew when the addresses were about to be removed.
        var openFlows: [ConnectionRebuildRecord.Flow] = []
        /// The number of client sockets of which the guard process held duplicates when the gateway exited.
        var count: Int
        var relays: [HandoverPacketRelay]
    }

    private func startDescriptorStore(_ descriptors: [Int32]) {
        let owned = descriptors.map(ReceivedDescriptor.init)
        guard 2...3 ~= owned.count else { return Log.error("guard: unexpected number of descriptors received") }
        do throws(SystemError) {
            let table = try DescriptorStoreTable(memory: FileDescriptor(owning: owned[1].take()))
            // Stop any existing descriptor store, which dates from before an upgrade. The old or the new gateway
            // process now owns its connections.
            store?.stop()
            store = try GuardDescriptorStore(channel: VirtualIPGuardChannel(owning: owned[0].take()), table: table)
            resetFilterSocket = owned.dropFirst(2).first
        } catch { Log.warning("guard: open connections will not survive if the gateway is killed: \(error)") }
    }

    /// Prepares to hand the exited gateway's client connections to the next gateway that holds their virtual addresses.
    /// That needs the nftables gate, which keeps packets away from connections in transit.
    ///
    /// The kernel is still closing the gateway's sockets. Once the addresses are gone, it forgets each connection without
    /// telling the client, so they are listed first. That takes milliseconds, but the next holder need not wait for it
    /// once the gate is closed. A socket that the kernel aborts meanwhile is in no list, so its own RST must pass.
    private func recordOrphans() {
        guard let store, let provider = provider as? MultiInterfaceVirtualIPProvider else { return }
        if !command.isShuttingDown, let lastHeld,
            command.lease?.term == lastHeld.lease.term, manager.fence == .kernel,
            Instant.now() < lastHeld.lease.validUntil + Self.exitDetectionGrace
        {
            let addresses = Set(lastHeld.addresses)
            pendingOrphans = PendingOrphans(
                addresses: addresses, count: store.count, relays: provider.bufferPackets(for: lastHeld.addresses))
            if provider.closeGatePassingResets(for: Array(manager.occupied)) {
                sendDueNotice(servesAddresses: false, at: .now())
            }
            pendingOrphans?.openFlows = SocketDiagnostics.knownFlows(to: addresses)
        } else {
            self.store = nil
            store.stop()
        }
    }

    /// Starts offering the exited gateway's client connections to the next gateway that holds their virtual addresses.
    /// Call this only after the addresses are removed, because the kernel acknowledges incoming data until then.
    private func offerOrphans() {
        guard let pendingOrphans, let store else { return }
        self.store = nil
        guard let noticePeers, let term = command.lease?.term else { return store.stop() }
        do throws(SystemError) {
            orphans = try OrphanConnectionExporter(
                store, of: pendingOrphans.addresses, open: pendingOrphans.openFlows, on: interface, by: noticePeers,
                term: term, wasBorrowed: command.share.tenure == .borrowed, through: noticeSocket
            ) { [relays = pendingOrphans.relays] in relays.forEach { $0.didRestoreConnections() } }
        } catch {
            store.stop()
            Log.error("guard: lost the open connections: \(error)")
        }
    }
}

/// Owns a descriptor received through SCM_RIGHTS, and closes it unless `take` was called.
private final class ReceivedDescriptor {
    private var descriptor: Int32?

    init(_ raw: Int32) { descriptor = raw }

    func take() -> Int32 {
        guard let raw = descriptor.take() else { preconditionFailure("taken twice") }
        return raw
    }

    deinit {
        if let descriptor { close(descriptor) }
    }
}
