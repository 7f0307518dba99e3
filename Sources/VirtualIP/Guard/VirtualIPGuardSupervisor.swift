import CLinux
import Glibc
import Posix
import Raft
import Synchronization

/// Starts the guard process, restarts it when it exits, sends it commands and caches its latest report.
final class VirtualIPGuardSupervisor: Sendable {
    /// The gateway's current knowledge of its guard process.
    struct View: Sendable {
        /// The latest state that the guard process reported, or nil while none is running.
        var state: MessageFromVirtualIPGuard.State?
        /// The PID and version of the guard process, or nil while none is running.
        var identity: GuardPIDAndVersion?
        /// The virtual addresses that the guard process failed to claim.
        var refused: Set<IPAddress> = []
        /// The reason why the guard process has asked this node to resign as leader since the last `takeView`, or nil
        /// if it has not.
        var resignation: VirtualIPClaimStateMachine.Reason?
        var reportedLosses: Int = 0
        var lastSequence: UInt64 = 0
        /// The time since which the guard process has had unconfirmed commands, for detecting that it hangs. Nil if it
        /// has confirmed the latest command.
        var unconfirmedSince: Instant?
        /// The highest Raft term in which a guard process exited while it had a lease. As the leader, this node claims
        /// no virtual address again in that term.
        var lastLostTerm = Term.zero
        /// Whether a newly started or adopted guard process has yet to be sent the current lease.
        var needsLease = false
        /// Whether the virtual addresses that the last guard process left behind have been removed. Meaningful only
        /// while no guard is running.
        var isCleared = true
    }

    struct State {
        var view = View()
        var channel: VirtualIPGuardChannel?
        var process: VirtualIPGuardProcessHandle?
        var lease: LeaderLease?
        var share = VirtualIPsToHold.all
        var isShuttingDown = false
        var ingressBlock = IngressBlockLevel.nothing
        var blockedAddresses: [IPAddress] = []
        /// The configured virtual addresses. Nil until the first configuration, so that the kernel keeps dropping
        /// packets for addresses that an earlier gateway left behind.
        var addresses: [IPAddress]?
        var networks: [IPAddress: AddressNetwork] = [:]
        var noticePeers: ReleaseNoticeRecipients?
        var isStopping = false
        /// The descriptor store's descriptors, which go with the first command to a guard process that was adopted in
        /// an upgrade. Until then, the guard follows the old gateway process's last command.
        var pendingDescriptors: [Int32] = []
        /// Whether the new process of an upgrade takes over the guard process, which must then be left running.
        var isDetached = false
        /// The lock on the interface, or nil once it has been handed to the new process of an upgrade.
        var interfaceLock: NetworkInterfaceLock?
    }

    /// How long a new guard process may take to become ready. It may have to wait for its predecessor to exit.
    private static let startTimeout = Nanoseconds.seconds(5)
    static let exitTimeout = Nanoseconds.seconds(2)
    static let minRestartDelay = Nanoseconds.milliseconds(20)
    static let maxRestartDelay = Nanoseconds.seconds(5)

    let target: VirtualIPGuardTarget
    var interface: String { target.interface }
    let descriptorStore: DescriptorStore?
    let onChange: @Sendable () -> Void
    let onProblemsChanged: @Sendable ([VirtualIPProblem]) -> Void
    let state = Lock(State())
    private let thread = Lock<Posix.Thread?>(nil)
    /// Stops the supervisor thread from reading the guard process's reports when the new process of an upgrade adopts
    /// the guard.
    let handoffEvent: WakeEvent

    /// Starts the guard process, which manages the virtual addresses, and returns once it is ready. Each guard that is
    /// started receives the client sockets of `descriptorStore`. `onProblemsChanged` runs on the supervisor thread.
    init(
        target: VirtualIPGuardTarget, interfaceLock: NetworkInterfaceLock, descriptorStore: DescriptorStore?,
        onChange: @escaping @Sendable () -> Void,
        onProblemsChanged: @escaping @Sendable ([VirtualIPProblem]) -> Void
    ) throws(VirtualIPError) {
        self.target = target
        self.descriptorStore = descriptorStore
        self.onChange = onChange
        self.onProblemsChanged = onProblemsChanged
        handoffEvent = try Self.wakeEvent()
        state.withLock { $0.interfaceLock = interfaceLock }
        try start()
        try startSupervising()
    }

    init(
        adopting handoff: VirtualIPGuardUpgradeHandoff, target: VirtualIPGuardTarget, descriptorStore: DescriptorStore?,
        onChange: @escaping @Sendable () -> Void,
        onProblemsChanged: @escaping @Sendable ([VirtualIPProblem]) -> Void
    ) throws(VirtualIPError) {
        self.target = target
        self.descriptorStore = descriptorStore
        self.onChange = onChange
        self.onProblemsChanged = onProblemsChanged
        handoffEvent = try Self.wakeEvent()
        let endpoint = connectDescriptorStore()
        let pendingDescriptors = (endpoint?.descriptors ?? []).map(FileDescriptor.duplicate)
        state.withLock { state in
            state.pendingDescriptors = pendingDescriptors
            state.channel = VirtualIPGuardChannel(owning: handoff.channelDescriptor)
            state.process = .adopted(ProcessHandle(owning: handoff.pidfd))
            state.interfaceLock = NetworkInterfaceLock(adopting: handoff.lockDescriptor)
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

    func sendLease(lease: LeaderLease?, share: VirtualIPsToHold, isShuttingDown: Bool, at now: Instant) {
        state.withLock { state in
            state.lease = lease
            state.share = share
            state.isShuttingDown = isShuttingDown
            state.view.needsLease = false
            Self.sendCommand(&state, withSetup: false)
        }
    }

    func blockIngress(_ block: IngressBlockLevel, for addresses: [IPAddress]) {
        state.withLock { state in
            guard state.ingressBlock != block || state.blockedAddresses != addresses else { return }
            state.ingressBlock = block
            state.blockedAddresses = addresses
            Self.sendCommand(&state, withSetup: false)
        }
    }

    func set(addresses: [IPAddress], networks: [IPAddress: AddressNetwork]) {
        state.withLock { state in
            state.addresses = addresses
            state.networks = networks
            Self.sendCommand(&state, withSetup: true)
        }
    }

    func set(noticePeers: ReleaseNoticeRecipients) {
        state.withLock { state in
            guard state.noticePeers != noticePeers else { return }
            state.noticePeers = noticePeers
            Self.sendCommand(&state, withSetup: true)
        }
    }

    func updateProblems(_ problems: [VirtualIPProblem]) {
        state.withLock { $0.view.refused = problems.refused }
        onProblemsChanged(problems)
    }

    /// Kills the guard process, after which the supervisor thread starts a new one.
    func replaceGuard(_ reason: String) {
        Log.error("vip: the guard process \(reason); restarting it")
        state.withLock { state in
            state.view.unconfirmedSince = nil
            state.process?.signal(SIGKILL)
        }
    }

    /// Closes the channel to the guard process, which makes it release all virtual addresses and exit, and waits for
    /// that. Does nothing if the new process of an upgrade takes over the guard.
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

    func handOffGuard() -> VirtualIPGuardUpgradeHandoff? {
        handoffEvent.signal()
        thread.withLock { $0.take() }?.join()
        descriptorStore?.disconnect()
        return state.withLock { state in
            guard let channel = state.channel, let process = state.process, let lastState = state.view.state,
                let identity = state.view.identity, let interfaceLock = state.interfaceLock,
                let descriptor = process.duplicatedPidfd
            else { return nil }
            // Close this process's copies of the guard channel and the interface lock, which could otherwise stay open
            // after the new process of the upgrade has died.
            defer {
                state.channel = nil
                state.interfaceLock = nil
            }
            return VirtualIPGuardUpgradeHandoff(
                snapshot: VirtualIPGuardUpgradeState(
                    sequence: state.view.lastSequence, state: lastState, identity: identity),
                channelDescriptor: FileDescriptor.duplicate(of: channel.raw), pidfd: descriptor,
                lockDescriptor: FileDescriptor.duplicate(of: interfaceLock.raw))
        }
    }

    private static func sendCommand(_ state: inout State, withSetup: Bool, passing descriptors: [Int32] = []) {
        state.view.lastSequence += 1
        var command = MessageToVirtualIPGuard(
            sequence: state.view.lastSequence, lease: state.lease, share: state.share,
            isShuttingDown: state.isShuttingDown, ingressBlock: state.ingressBlock,
            blockedAddresses: state.blockedAddresses,
            addresses: withSetup ? state.addresses : nil, noticePeers: withSetup ? state.noticePeers : nil)
        if withSetup { command.networks = state.networks }
        let allDescriptors = descriptors + state.pendingDescriptors
        defer {
            for descriptor in state.pendingDescriptors { close(descriptor) }
            state.pendingDescriptors = []
        }
        guard let isSent = state.channel?.send(command.encoded(), passing: allDescriptors) else { return }
        if state.view.unconfirmedSince == nil { state.view.unconfirmedSince = .now() }
        // The socket to the guard process is full or closed. The guard cannot recover from a missed command, so kill it
        // to have it restarted.
        if !isSent { state.process?.signal(SIGKILL) }
    }

    func start() throws(VirtualIPError) {
        let process: ChildProcess
        let channel: VirtualIPGuardChannel
        do throws(SystemError) {
            let ends = try VirtualIPGuardChannel.pair()
            channel = VirtualIPGuardChannel(owning: ends.gateway)
            let guardEnd = FileDescriptor(owning: ends.guard)
            // Start the guard process from the running executable, even if an upgrade has replaced the file on disk.
            let program = executablePath() ?? ""
            process = try ChildProcess(program, [VirtualIPGuardMain.subcommand] + target.arguments, input: guardEnd.raw)
        } catch { throw VirtualIPError("cannot start the guard process: \(error)", hint: error.hint) }
        let deadline = Instant.now() + Self.startTimeout
        var version = ""
        while let report = Self.nextReport(channel.raw, until: deadline) {
            switch report {
            case .handshake(MessageToVirtualIPGuard.version, let program): version = program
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
                    state.view.identity = GuardPIDAndVersion(pid: process.pid, version: version)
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

    /// Opens the channel over which a new guard process receives duplicates of client sockets, and returns the guard's
    /// end. Returns nil if that feature is disabled or fails.
    private func connectDescriptorStore() -> DescriptorStoreEndpoint? {
        do throws(SystemError) { return try descriptorStore?.connect() } catch {
            Log.warning("vip: open connections will not survive if this process is killed: \(error)")
            return nil
        }
    }
}
