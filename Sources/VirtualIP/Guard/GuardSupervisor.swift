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
        var lastSequence: UInt64 = 0
        /// The time at which the oldest command that the guard has not confirmed was sent.
        var unconfirmedSince: Instant?
        /// The highest term in which a guard exited while it had a lease.
        var lastLostTerm = Term.zero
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
        var ingressBlock = IngressBlock.nothing
        var blockedAddresses: [IPAddress] = []
        /// The configured addresses. Nil until the first configuration, so that addresses left by an earlier gateway
        /// stay fenced until then.
        var addresses: [IPAddress]?
        var noticePeers: NoticePeers?
        var isStopping = false
        /// The descriptors to pass to an adopted guard with the first command. Until then, the guard follows the old
        /// process's last command.
        var pendingDescriptors: [Int32] = []
        /// Whether the new process of an upgrade takes over the guard.
        var isDetached = false
        /// The lock on the interface, or nil once it has been handed to the new process of an upgrade.
        var interfaceLock: InterfaceLock?
    }

    /// How long a new guard may take to become ready. It may have to wait for its predecessor to exit.
    private static let startTimeout = Nanoseconds.seconds(5)
    static let exitTimeout = Nanoseconds.seconds(2)
    static let minRestartDelay = Nanoseconds.milliseconds(20)
    static let maxRestartDelay = Nanoseconds.seconds(5)

    let interface: String
    let descriptorStore: DescriptorStore?
    let onChange: @Sendable () -> Void
    let onProblemsChanged: @Sendable ([AddressProblem]) -> Void
    let state = Lock(State())
    private let thread = Lock<Posix.Thread?>(nil)
    /// Stops the supervisor thread from reading reports when the guard is handed to a new process.
    let handoffEvent: WakeEvent

    /// Starts a guard and returns once it is ready. Every guard is connected to `descriptorStore`. `onProblemsChanged`
    /// runs on the supervisor thread.
    init(
        interface: String, interfaceLock: InterfaceLock, descriptorStore: DescriptorStore?,
        onChange: @escaping @Sendable () -> Void,
        onProblemsChanged: @escaping @Sendable ([AddressProblem]) -> Void
    ) throws(VirtualIPError) {
        self.interface = interface
        self.descriptorStore = descriptorStore
        self.onChange = onChange
        self.onProblemsChanged = onProblemsChanged
        handoffEvent = try Self.wakeEvent()
        state.withLock { $0.interfaceLock = interfaceLock }
        try start()
        try startSupervising()
    }

    init(
        adopting handoff: GuardHandoff, interface: String, descriptorStore: DescriptorStore?,
        onChange: @escaping @Sendable () -> Void,
        onProblemsChanged: @escaping @Sendable ([AddressProblem]) -> Void
    ) throws(VirtualIPError) {
        self.interface = interface
        self.descriptorStore = descriptorStore
        self.onChange = onChange
        self.onProblemsChanged = onProblemsChanged
        handoffEvent = try Self.wakeEvent()
        let endpoint = connectDescriptorStore()
        let pendingDescriptors = (endpoint?.descriptors ?? []).map(FileDescriptor.duplicate)
        state.withLock { state in
            state.pendingDescriptors = pendingDescriptors
            state.channel = GuardChannel(owning: handoff.channelDescriptor)
            state.process = .adopted(ProcessHandle(owning: handoff.pidfd))
            state.interfaceLock = InterfaceLock(adopting: handoff.lockDescriptor)
            state.view.lastSequence = handoff.snapshot.sequence
            state.view.state = handoff.snapshot.state
            state.view.identity = handoff.snapshot.identity
            state.view.needsLease = true
        }
        try startSupervising()
    }

    private static func wakeEvent() throws(VirtualIPError) -> WakeEvent {
        do throws(SystemError) { return try WakeEvent() } catch { throw VirtualIPError("\(error)", hint: error.hint) }
    }

    private func startSupervising() throws(VirtualIPError) {
        do throws(SystemError) {
            let supervisor = try Posix.Thread(name: "guard", stackBytes: 256 << 10) { [self] in supervise() }
            thread.withLock { $0 = supervisor }
        } catch { throw VirtualIPError("\(error)", hint: error.hint) }
    }

    var view: View { state.withLock { $0.view } }

    func takeView() -> View {
        state.withLock { state in
            defer { state.view.resignation = nil }
            return state.view
        }
    }

    func sendLease(lease: Lease?, share: AddressShare, isShuttingDown: Bool, at now: Instant) {
        state.withLock { state in
            state.lease = lease
            state.share = share
            state.isShuttingDown = isShuttingDown
            state.view.needsLease = false
            Self.sendCommand(&state, withSetup: false)
        }
    }

    func blockIngress(_ block: IngressBlock, for addresses: [IPAddress]) {
        state.withLock { state in
            guard state.ingressBlock != block || state.blockedAddresses != addresses else { return }
            state.ingressBlock = block
            state.blockedAddresses = addresses
            Self.sendCommand(&state, withSetup: false)
        }
    }

    func set(addresses: [IPAddress]) {
        state.withLock { state in
            state.addresses = addresses
            Self.sendCommand(&state, withSetup: true)
        }
    }

    func set(noticePeers: NoticePeers) {
        state.withLock { state in
            guard state.noticePeers != noticePeers else { return }
            state.noticePeers = noticePeers
            Self.sendCommand(&state, withSetup: true)
        }
    }

    /// Returns whether the interface is up although an adopted guard reported a lost carrier. Guards of older versions
    /// do not reattach to a recreated interface.
    func hasStaleInterface() -> Bool {
        guard case .adopted = state.withLock({ $0.process }), var socket = try? NetlinkSocket() else { return false }
        return (try? socket.isUp(interface: if_nametoindex(interface))) == true
    }

    func updateProblems(_ problems: [AddressProblem]) {
        state.withLock { $0.view.refused = problems.refused }
        onProblemsChanged(problems)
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
        let isDetached = state.withLock { state -> Bool in
            if state.isDetached { return true }
            state.isStopping = true
            if let channel = state.channel { _ = shutdown(channel.raw, Int32(SHUT_RDWR)) }
            return false
        }
        if isDetached { return }
        thread.withLock { $0.take() }?.join()
    }

    func detachForUpgrade() { state.withLock { $0.isDetached = true } }

    func makeHandoff() -> GuardHandoff? {
        handoffEvent.signal()
        thread.withLock { $0.take() }?.join()
        descriptorStore?.disconnect()
        return state.withLock { state in
            guard let channel = state.channel, let process = state.process, let lastState = state.view.state,
                let identity = state.view.identity, let interfaceLock = state.interfaceLock,
                let descriptor = process.duplicatedPidfd
            else { return nil }
            // Close this process's descriptors, which could otherwise outlive the new process.
            defer {
                state.channel = nil
                state.interfaceLock = nil
            }
            return GuardHandoff(
                snapshot: GuardSnapshot(sequence: state.view.lastSequence, state: lastState, identity: identity),
                channelDescriptor: FileDescriptor.duplicate(of: channel.raw), pidfd: descriptor,
                lockDescriptor: FileDescriptor.duplicate(of: interfaceLock.raw))
        }
    }

    private static func sendCommand(_ state: inout State, withSetup: Bool, passing descriptors: [Int32] = []) {
        state.view.lastSequence += 1
        let command = GuardCommand(
            sequence: state.view.lastSequence, lease: state.lease, share: state.share,
            isShuttingDown: state.isShuttingDown, ingressBlock: state.ingressBlock,
            blockedAddresses: state.blockedAddresses,
            addresses: withSetup ? state.addresses : nil, noticePeers: withSetup ? state.noticePeers : nil)
        let allDescriptors = descriptors + state.pendingDescriptors
        defer {
            for descriptor in state.pendingDescriptors { close(descriptor) }
            state.pendingDescriptors = []
        }
        guard let isSent = state.channel?.send(command.encoded(), passing: allDescriptors) else { return }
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
            let guardEnd = FileDescriptor(owning: ends.guard)
            // Start the guard from the running executable, even if an upgrade has replaced the file on disk.
            let program = executablePath() ?? ""
            process = try ChildProcess(program, [GuardProcess.subcommand, interface], input: guardEnd.raw)
        } catch { throw VirtualIPError("cannot start the guard process: \(error)", hint: error.hint) }
        let deadline = Instant.now() + Self.startTimeout
        var version = ""
        while let report = Self.nextReport(channel.raw, until: deadline) {
            switch report {
            case .handshake(GuardCommand.version, let program): version = program
            case .handshake(_, let program):
                process.signal(SIGKILL)
                _ = process.wait()
                throw VirtualIPError(
                    "the guard process has version \(program), which this version does not support",
                    hint: "drain the node, then restart it")
            case .refused(let message, let hint):
                _ = process.wait()
                throw VirtualIPError(message, hint: hint)
            case .problems(let problems): updateProblems(problems)
            case .state(let first):
                let endpoint = connectDescriptorStore()
                state.withLock { state in
                    state.view.state = first
                    state.view.identity = GuardIdentity(pid: process.pid, version: version)
                    state.view.needsLease = true
                    state.process = .child(process)
                    state.channel = channel
                    Self.sendCommand(&state, withSetup: true, passing: endpoint?.descriptors ?? [])
                }
                return
            }
        }
        process.signal(SIGKILL)
        throw VirtualIPError(
            "the guard process ended before it was ready: \(process.wait())", hint: "see the previous messages")
    }

    /// Connects the descriptor store to a new guard and returns the guard's endpoint, or nil if the store is disabled
    /// or fails.
    private func connectDescriptorStore() -> DescriptorStoreEndpoint? {
        do throws(SystemError) { return try descriptorStore?.connect() } catch {
            Log.warning("vip: open connections will not survive if this process is killed: \(error)")
            return nil
        }
    }
}
