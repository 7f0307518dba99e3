import CLinux
import Glibc
import Posix
import Raft
import Synchronization

/// Starts the guard process, restarts it when it exits, sends it commands and caches its latest report.
final class GuardSupervisor: Sendable {
    /// The gateway's current knowledge of its guard process.
    struct View: Sendable {
        /// The guard's latest reported state, or nil while no guard is running.
        var state: GuardReport.State?
        /// The guard's PID and version, or nil while no guard is running.
        var identity: GuardIdentity?
        /// The addresses that the guard failed to claim.
        var refused: Set<IPAddress> = []
        /// The resignation that the guard has requested since the last `takeView`, if any.
        var resignation: VirtualIPClaimState.Reason?
        var sequence: UInt64 = 0
        /// The time at which the oldest command that the guard has not confirmed was sent.
        var unconfirmedSince: Instant?
        /// The highest term in which a guard exited while it had a lease.
        var lostThrough = Term.zero
        /// Whether a newly started or adopted guard has yet to be sent the current lease.
        var needsLease = false
        /// Whether all addresses of the last guard have been removed. Meaningful only while no guard is running.
        var isCleared = true
    }

    struct State {
        var view = View()
        var channel: GuardChannel?
        var process: GuardProcessHandle?
        var lease: Lease?
        var share = AddressShare.all
        var isShuttingDown = false
        var onHold = IngressBlock.nothing
        var heldBack: [IPAddress] = []
        /// The configured addresses. Nil until the first configuration, so that addresses left by an earlier gateway
        /// stay fenced until then.
        var addresses: [IPAddress]?
        var witnesses: NoticePeers?
        var isStopping = false
        /// The descriptors to pass to an adopted guard with the first command. Until then, the guard follows the old
        /// process's last command.
        var undelivered: [Int32] = []
        /// Whether the new process of an upgrade takes over the guard.
        var isLeft = false
        /// The lock on the interface, or nil once it has been handed to the new process of an upgrade.
        var claim: InterfaceLock?
    }

    /// How long a new guard may take to become ready. It may have to wait for its predecessor to exit.
    private static let startLimit = Nanoseconds.seconds(5)
    static let endLimit = Nanoseconds.seconds(2)
    static let shortestPause = Nanoseconds.milliseconds(20)
    static let longestPause = Nanoseconds.seconds(5)

    let interface: String
    let custody: DescriptorStore?
    let onChange: @Sendable () -> Void
    let noteTroubles: @Sendable ([AddressProblem]) -> Void
    let state = Mutex(State())
    private let thread = Mutex<Posix.Thread?>(nil)
    /// Stops the supervisor thread from reading reports when the guard is handed to a new process.
    let isPassing: WakeEvent

    /// Starts a guard and returns once it is ready. Every guard is connected to `descriptorStore`. `onProblemsChanged`
    /// runs on the supervisor thread.
    init(
        interface: String, claim: InterfaceLock, custody: DescriptorStore?, onChange: @escaping @Sendable () -> Void,
        noteTroubles: @escaping @Sendable ([AddressProblem]) -> Void
    ) throws(VirtualIPError) {
        self.interface = interface
        self.custody = custody
        self.onChange = onChange
        self.noteTroubles = noteTroubles
        isPassing = try Self.wakeEvent()
        state.withLock { $0.claim = claim }
        try start()
        try beginToSupervise()
    }

    init(
        adopting passed: GuardHandoff, interface: String, custody: DescriptorStore?, onChange: @escaping @Sendable () -> Void,
        noteTroubles: @escaping @Sendable ([AddressProblem]) -> Void
    ) throws(VirtualIPError) {
        self.interface = interface
        self.custody = custody
        self.onChange = onChange
        self.noteTroubles = noteTroubles
        isPassing = try Self.wakeEvent()
        let end = beginCustody()
        let undelivered = (end?.descriptors ?? []).map(FileDescriptor.copy)
        state.withLock { state in
            state.undelivered = undelivered
            state.channel = GuardChannel(owning: passed.channel)
            state.process = .adopted(ProcessHandle(owning: passed.process))
            state.claim = InterfaceLock(adopting: passed.claim)
            state.view.sequence = passed.watch.sequence
            state.view.state = passed.watch.state
            state.view.identity = passed.watch.identity
            state.view.needsLease = true
        }
        try beginToSupervise()
    }

    private static func wakeEvent() throws(VirtualIPError) -> WakeEvent {
        do throws(SystemError) { return try WakeEvent() } catch { throw VirtualIPError("\(error)", cure: error.cure) }
    }

    private func beginToSupervise() throws(VirtualIPError) {
        do throws(SystemError) {
            let supervisor = try Posix.Thread(name: "guard", stackBytes: 256 << 10) { [self] in supervise() }
            thread.withLock { $0 = supervisor }
        } catch { throw VirtualIPError("\(error)", cure: error.cure) }
    }

    var view: View { state.withLock { $0.view } }

    func takeView() -> View {
        state.withLock { state in
            defer { state.view.resignation = nil }
            return state.view
        }
    }

    func give(lease: Lease?, share: AddressShare, isShuttingDown: Bool, at now: Instant) {
        state.withLock { state in
            state.lease = lease
            state.share = share
            state.isShuttingDown = isShuttingDown
            state.view.needsLease = false
            Self.sendOrder(&state, withSetup: false)
        }
    }

    func keepBack(_ hold: IngressBlock, for addresses: [IPAddress]) {
        state.withLock { state in
            guard state.onHold != hold || state.heldBack != addresses else { return }
            state.onHold = hold
            state.heldBack = addresses
            Self.sendOrder(&state, withSetup: false)
        }
    }

    func set(addresses: [IPAddress]) {
        state.withLock { state in
            state.addresses = addresses
            Self.sendOrder(&state, withSetup: true)
        }
    }

    func set(witnesses: NoticePeers) {
        state.withLock { state in
            guard state.witnesses != witnesses else { return }
            state.witnesses = witnesses
            Self.sendOrder(&state, withSetup: true)
        }
    }

    /// Returns whether the interface is up although an adopted guard reported a lost carrier. Guards of older versions
    /// do not reattach to a recreated interface.
    func isStale() -> Bool {
        guard case .adopted = state.withLock({ $0.process }), var socket = try? NetlinkSocket() else { return false }
        return (try? socket.isUp(interface: if_nametoindex(interface))) == true
    }

    func note(_ troubles: [AddressProblem]) {
        state.withLock { $0.view.refused = troubles.refused }
        noteTroubles(troubles)
    }

    /// Kills the guard, after which the supervisor thread starts a new one.
    func replaceGuard(_ reason: String) {
        Log.error("vip: the guard process \(reason); restarting it")
        state.withLock { state in
            state.view.unconfirmedSince = nil
            state.process?.signal(SIGKILL)
        }
    }

    /// Closes the channel, which makes the guard release all addresses and exit, and waits for the exit.
    func stop() {
        let isLeft = state.withLock { state -> Bool in
            if state.isLeft { return true }
            state.isStopping = true
            if let channel = state.channel { _ = shutdown(channel.raw, Int32(SHUT_RDWR)) }
            return false
        }
        if isLeft { return }
        thread.withLock { $0.take() }?.join()
    }

    func leaveToNewProcess() { state.withLock { $0.isLeft = true } }

    func pass() -> GuardHandoff? {
        isPassing.signal()
        thread.withLock { $0.take() }?.join()
        custody?.end()
        return state.withLock { state in
            guard let channel = state.channel, let process = state.process, let known = state.view.state,
                let identity = state.view.identity, let claim = state.claim, let descriptor = process.copiedDescriptor
            else { return nil }
            // Close this process's descriptors, which could otherwise outlive the new process.
            defer {
                state.channel = nil
                state.claim = nil
            }
            return GuardHandoff(
                watch: GuardSnapshot(sequence: state.view.sequence, state: known, identity: identity),
                channel: FileDescriptor.copy(of: channel.raw), process: descriptor,
                claim: FileDescriptor.copy(of: claim.raw))
        }
    }

    private static func sendOrder(_ state: inout State, withSetup: Bool, passing descriptors: [Int32] = []) {
        state.view.sequence += 1
        let order = GuardCommand(
            sequence: state.view.sequence, lease: state.lease, share: state.share,
            isShuttingDown: state.isShuttingDown, onHold: state.onHold, heldBack: state.heldBack,
            addresses: withSetup ? state.addresses : nil, witnesses: withSetup ? state.witnesses : nil)
        let passed = descriptors + state.undelivered
        defer {
            for descriptor in state.undelivered { close(descriptor) }
            state.undelivered = []
        }
        guard let isSent = state.channel?.send(order.encoded(), passing: passed) else { return }
        if state.view.unconfirmedSince == nil { state.view.unconfirmedSince = .now() }
        // The guard's socket is full or closed. A guard cannot recover from a missed command, so kill it.
        if !isSent { state.process?.signal(SIGKILL) }
    }

    func start() throws(VirtualIPError) {
        let process: ChildProcess
        let channel: GuardChannel
        do throws(SystemError) {
            let ends = try GuardChannel.pair()
            channel = GuardChannel(owning: ends.gateway)
            let far = FileDescriptor(owning: ends.guard)
            // Start the guard from the running executable, even if an upgrade has replaced the file on disk.
            let program = executablePath() ?? ""
            process = try ChildProcess(program, [GuardProcess.command, interface], input: far.raw)
        } catch { throw VirtualIPError("cannot start the guard process: \(error)", cure: error.cure) }
        let deadline = Instant.now() + Self.startLimit
        var version = ""
        while let report = Self.next(channel.raw, until: deadline) {
            switch report {
            case .introduction(GuardCommand.version, let program): version = program
            case .introduction(_, let program):
                process.signal(SIGKILL)
                _ = process.wait()
                throw VirtualIPError(
                    "the guard process has version \(program), which this version does not support",
                    cure: "drain the node, then restart it")
            case .refused(let what, let cure):
                _ = process.wait()
                throw VirtualIPError(what, cure: cure)
            case .troubles(let troubles): note(troubles)
            case .state(let first):
                let end = beginCustody()
                state.withLock { state in
                    state.view.state = first
                    state.view.identity = GuardIdentity(pid: process.pid, version: version)
                    state.view.needsLease = true
                    state.process = .child(process)
                    state.channel = channel
                    Self.sendOrder(&state, withSetup: true, passing: end?.descriptors ?? [])
                }
                return
            }
        }
        process.signal(SIGKILL)
        throw VirtualIPError(
            "the guard process ended before it was ready: \(process.wait())", cure: "see the previous messages")
    }

    /// Connects the descriptor store to a new guard and returns the guard's endpoint, or nil if the store is disabled
    /// or fails.
    private func beginCustody() -> DescriptorStoreEndpoint? {
        do throws(SystemError) { return try custody?.begin() } catch {
            Log.warning("vip: open connections will not survive if this process is killed: \(error)")
            return nil
        }
    }
}
