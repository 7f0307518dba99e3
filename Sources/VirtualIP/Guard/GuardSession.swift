import CLinux
import Glibc
import Posix
import Raft

/// The guard's event loop. It executes one gateway's commands and releases the addresses when the lease expires or the
/// gateway exits.
final class GuardSession {
    /// How long after the lease's expiry a gateway's exit still preserves its connections. The kernel frees a process's
    /// memory before it closes the descriptors, so the guard may notice the exit late.
    private static let endingLimit = Nanoseconds.seconds(1)
    /// How long the guard keeps trying to remove addresses after the gateway has exited.
    private static let patience = Nanoseconds.seconds(10)

    private let interface: String
    private let channel: GuardChannel
    private let provider: NetlinkProvider
    private let manager: VirtualIPManager
    private let timer: TimerDescriptor
    private let link: WakeEventBox
    private var order = GuardCommand(sequence: 0, lease: nil, isShuttingDown: false)
    private var witnesses: NoticePeers?
    private var schedule = ReleaseNoticeSchedule()
    private var goneSince: Instant?
    /// A resignation request that has not been reported yet, because the gateway's socket was full.
    private var resignation: VirtualIPClaimState.Reason?
    private var owesReport = true
    private var toldTroubles: [AddressProblem] = []
    private let notices: GuardNoticeSocket
    /// The guard's side of the descriptor store, or nil if the gateway stores no connections.
    private var keeper: GuardDescriptorStore?
    /// A duplicate of the gateway's `ResetFilter` socket, held so that the gateway's exit does not wait for the kernel
    /// to close it.
    private var muteSocket: ReceivedDescriptor?
    private var lastHeld: (addresses: [IPAddress], lease: Lease)?
    /// The connections of a gateway that exited while it held their addresses, or shortly afterwards.
    private var left: PendingOrphans?
    private var orphans: OrphanExporter?

    init(interface: String, _ channel: GuardChannel) throws(VirtualIPError) {
        let link = try Self.explaining { () throws(SystemError) in try WakeEventBox() }
        self.interface = interface
        self.link = link
        notices = try Self.explaining { () throws(SystemError) in try GuardNoticeSocket() }
        timer = try Self.explaining { () throws(SystemError) in try TimerDescriptor() }
        provider = try NetlinkProvider(interface: interface, ownFence: .guard) { link.event.signal() }
        manager = VirtualIPManager(provider: provider)
        self.channel = channel
    }

    private static func explaining<Value: ~Copyable>(
        _ body: () throws(SystemError) -> Value
    ) throws(VirtualIPError) -> Value {
        do throws(SystemError) { return try body() } catch {
            throw VirtualIPError("cannot start the guard of the virtual addresses: \(error)", cure: error.cure)
        }
    }

    /// Runs until the gateway has exited and its addresses are removed.
    ///
    /// - Returns: The gateway's orphaned connections, if any, which are waiting for their next holder.
    func serve() -> OrphanExporter? {
        while true {
            let next = turn(.now())
            if isOver { return orphans }
            var polls = [channel.raw, timer.raw, link.event.raw].map {
                pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
            }
            if goneSince != nil { polls[0].fd = -1 }
            timer.arm(at: next)
            _ = poll(&polls, nfds_t(polls.count), -1)
            timer.clear()
            link.event.clear()
            takeOrders()
        }
    }

    private var isOver: Bool {
        guard let goneSince else { return false }
        let isDone = manager.isClear && schedule.nextDeadline == .distantFuture
        return isDone || Instant.now() - goneSince > Self.patience
    }

    /// Applies the current command and due timers, sends notices and reports, and returns the deadline for the next
    /// turn.
    private func turn(_ now: Instant) -> Instant {
        let isGone = goneSince != nil
        let lease = isGone || order.isShuttingDown ? nil : order.lease
        let turn = manager.turn(
            now: now, lease: lease, share: order.share, isShuttingDown: order.isShuttingDown || isGone)
        if let lease, !manager.held.isEmpty { lastHeld = (manager.held, lease) }
        schedule.note(
            holds: !manager.isClear, lease: order.isShuttingDown ? nil : order.lease?.term, isGone: isGone, now: now)
        if let due = schedule.due(at: now), let witnesses {
            send(due.cause, of: due.term, to: witnesses)
        }
        if manager.isClear { keepOrphans() }
        resignation = turn.resignation ?? resignation
        if turn.hasChanged || resignation != nil { owesReport = true }
        if owesReport, !isGone { report() }
        if manager.troubles != toldTroubles, !isGone, channel.send(GuardReport.troubles(manager.troubles).encoded()) {
            toldTroubles = manager.troubles
        }
        let end = goneSince.map { $0 + Self.patience + .milliseconds(1) } ?? .distantFuture
        return min(turn.nextDeadline, schedule.nextDeadline, end)
    }

    /// Sends a release notice to all peers. For borrowed addresses only the gateway's exit is reported, because after
    /// an expiry the leader may have lent them again.
    private func send(_ cause: AddressReleaseNotice.Cause, of term: Term, to witnesses: NoticePeers) {
        var notice = AddressReleaseNotice(
            node: witnesses.node, term: term, cause: cause, connections: left.map { UInt32(max($0.count, 1)) } ?? 0)
        if case .borrowed(_, let boot) = order.share {
            guard cause == .processGone else { return }
            notice.cause = .borrowerGone
            notice.boot = boot
        }
        for peer in witnesses.peers { notices.send(notice.encoded(key: witnesses.key), to: peer) }
    }

    private func report() {
        let state = GuardReport.State(
            sequence: order.sequence, fence: manager.fence, held: manager.held,
            holdsUntil: order.lease?.validUntil ?? .zero,
            stuck: Array(manager.occupied.subtracting(manager.held)), onHold: manager.onHold,
            resignation: resignation)
        guard channel.send(GuardReport.state(state).encoded()) else { return }
        owesReport = false
        resignation = nil
    }

    private func takeOrders() {
        while goneSince == nil {
            switch channel.receive() {
            case .nothing: return
            case .end:
                Log.info("guard: the gateway process ended")
                goneSince = .now()
                noteWhatIsLeft()
            case .datagram(let bytes, let descriptors):
                if !descriptors.isEmpty { beginCustody(descriptors) }
                do throws(BinaryDecodingError) { take(try GuardCommand(decoding: bytes)) } catch {
                    Log.error("guard: cannot read the gateway's message: \(error)")
                }
            }
        }
    }

    private func take(_ order: GuardCommand) {
        let former = self.order
        self.order = order
        owesReport = true
        if let witnesses = order.witnesses { self.witnesses = witnesses }
        if let addresses = order.addresses { manager.configure(addresses: addresses, ports: []) }
        guard order.onHold != former.onHold || order.heldBack != former.heldBack else { return }
        manager.keepBack(order.onHold, for: Set(order.heldBack))
        // The gateway has exported connections that may return soon, so close the guard's duplicates now.
        if order.onHold == .everything { keeper?.letGo() }
    }
}

/// Wraps a `WakeEvent` in a reference so that several threads can share it.
private final class WakeEventBox: Sendable {
    let event: WakeEvent
    init() throws(SystemError) { event = try WakeEvent() }
}

/// Preserves client connections when their gateway is killed.
extension GuardSession {
    private struct PendingOrphans {
        var addresses: Set<IPAddress>
        var open: OpenFlowScan
        /// The number of connections in the descriptor store.
        var count: Int
        var relay: PacketRelay
    }

    private func beginCustody(_ descriptors: [Int32]) {
        let owned = descriptors.map(ReceivedDescriptor.init)
        guard 2...3 ~= owned.count else { return Log.error("guard: unexpected number of descriptors received") }
        do throws(SystemError) {
            let table = try DescriptorStoreTable(memory: FileDescriptor(owning: owned[1].take()))
            // An existing store belongs to this node's old process. Its connections are now owned by the old or the new
            // process.
            keeper?.stop()
            keeper = try GuardDescriptorStore(channel: GuardChannel(owning: owned[0].take()), table: table)
            muteSocket = owned.dropFirst(2).first
        } catch { Log.warning("guard: open connections will not survive if the gateway is killed: \(error)") }
    }

    /// Prepares to hand over the exited gateway's connections. That needs the kernel gate, which keeps packets away
    /// from connections in transit. Connections to borrowed addresses are closed, because only a new leader asks for
    /// orphans.
    private func noteWhatIsLeft() {
        guard let keeper else { return }
        if !order.isShuttingDown, order.share.tenure != .borrowed, let lastHeld,
            order.lease?.term == lastHeld.lease.term, manager.fence == .kernel,
            Instant.now() < lastHeld.lease.validUntil + Self.endingLimit
        {
            let addresses = Set(lastHeld.addresses)
            left = PendingOrphans(
                addresses: addresses, open: OpenFlowScan(to: addresses), count: keeper.count,
                relay: provider.keepArrivals(for: lastHeld.addresses))
        } else {
            self.keeper = nil
            keeper.stop()
        }
    }

    /// Starts offering the orphans to their next holder. Call this only after the addresses are removed, because the
    /// kernel acknowledges incoming data until then.
    private func keepOrphans() {
        guard let left, let keeper else { return }
        self.keeper = nil
        guard let witnesses, let term = order.lease?.term else { return keeper.stop() }
        do throws(SystemError) {
            orphans = try OrphanExporter(
                keeper, of: left.addresses, open: left.open, on: interface, by: witnesses, term: term, through: notices
            ) { [relay = left.relay] in relay.connectionsAreThere() }
        } catch {
            keeper.stop()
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
