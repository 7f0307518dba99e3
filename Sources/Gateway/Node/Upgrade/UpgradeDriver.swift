import Control
import Glibc
import Model
import Posix
import Proxy
import Raft
import Synchronization
import VirtualIP

/// Runs one upgrade on a dedicated thread, executing the actions that `UpgradeStateMachine` decides on.
final class UpgradeDriver {
    /// The minimum time that must remain of the extended lease on the virtual addresses when an in-place upgrade starts
    /// to switch to the new process.
    private static let minRemainingGrant = Nanoseconds.milliseconds(1500)
    private static let pollInterval = Nanoseconds.milliseconds(1)
    /// The interval at which idle client connections are handed to the new process of an upgrade during the first
    /// `fastTransferPeriod`.
    private static let fastTransferInterval = Nanoseconds.milliseconds(2)
    private static let slowTransferInterval = Nanoseconds.milliseconds(20)
    private static let fastTransferPeriod = Nanoseconds.seconds(5)

    private let node: GatewayNode
    private let program: String
    private var sequence = UpgradeStateMachine()
    private var events: [UpgradeStateMachine.Event] = []
    private var newProcess: UpgradeSuccessorProcess?
    private var suspended: UpgradeHandoffState?
    private var departing: DepartingConnections?
    /// The idle client connections that the workers have released, but that have not been sent to the new process of
    /// the upgrade yet.
    private var pendingSockets: [DetachedSocket] = []
    private var pendingTLSSockets: [DetachedSocket] = []
    private var pendingTunnels: [MigratedTunnel] = []
    private var candidate = UpgradeStateMachine.Candidate.new
    private var newProcessAdoptsTLS = false
    private var cutoffs: TunnelCutoffReceiver
    /// The channels on which still older processes hand over connections. A rollback needs them again.
    private var olderChannels: [DescriptorChannel] = []
    private var outcome: UpgradeStateMachine.Outcome?
    /// The time at which the lease on the virtual addresses expires during an upgrade, so that this process must close
    /// its own listeners on them.
    private var leaseEnd = Instant.distantFuture
    private var suspendedAt: Instant?
    private(set) var consensusPause: Nanoseconds?
    private(set) var connectionsHandedOver = 0

    init(_ node: GatewayNode, program: String) {
        self.node = node
        self.program = program
        cutoffs = TunnelCutoffReceiver(node)
    }

    var newProcessID: pid_t? { newProcess?.pid }

    func run() -> UpgradeStateMachine.Outcome {
        announceToForwarders()
        performAll(sequence.start())
        while !sequence.isFinished {
            let event = events.isEmpty ? nextEvent() : events.removeFirst()
            guard let event else { continue }
            performAll(sequence.handle(event, at: .now()))
        }
        // The upgrade has finished, so close the duplicates of the listening sockets and other descriptors that were
        // kept for a rollback.
        (suspended, olderChannels) = (nil, [])
        return outcome ?? .failed(because: "the upgrade ended without a result")
    }

    /// Performs the upgrade state machine's actions in order, but stops after a fatal error. No process may be started
    /// while one that could not be killed is still running.
    private func performAll(_ actions: [UpgradeStateMachine.Action]) {
        for action in actions {
            perform(action)
            if case .unrecoverable = events.first { return }
        }
    }

    /// Hands client connections to the new process of the upgrade as they become idle. Returns when all connections
    /// have closed or moved.
    func transferRemainingConnections() {
        let startTime = Instant.now()
        // No rollback needs these channels any more, and older processes must notice when the new one drops them.
        node.dataPlane.replacedProcesses.withLock { $0 = ReplacedProcesses() }
        if let newProcess { AdmissionPoller(admissions: node.workers.admissions, channel: newProcess.channel).start() }
        var isInformed = true
        var nextReport: Instant = startTime
        while !node.workers.haveAllExited {
            if Instant.now() >= nextReport {
                reportRemainingLoad()
                node.workers.deferredResets.update()
                nextReport = .now() + .milliseconds(250)
            }
            transferIdleConnections()
            let interval =
                Instant.now() - startTime < Self.fastTransferPeriod
                ? Self.fastTransferInterval : Self.slowTransferInterval
            if !cutoffs.receive(until: .now() + interval), isInformed {
                isInformed = false
                cutoffs.closeTunnelsToPrimaries()
            }
        }
        transferIdleConnections()
    }

    private func reportRemainingLoad() {
        let load: RemainingLoad = RemainingLoad(
            memoryBytes: node.workers.overload.windDown(at: .now()), activeRequests: node.dataPlane.activeRequests)
        newProcess?.report(load)
    }

    private func nextEvent() -> UpgradeStateMachine.Event? {
        if Instant.now() >= leaseEnd { releaseAddresses() }
        transferIdleConnections()
        var until = min(sequence.deadline, leaseEnd)
        if departing != nil {
            cutoffs.receive(until: .zero)
            until = min(until, .now() + Self.fastTransferInterval)
        }
        guard let newProcess else { return .exited }
        switch newProcess.receive(until: until) {
        case .timedOut: return Instant.now() >= sequence.deadline ? .timedOut : nil
        case .closed: return .refused(newProcess.exitReason)
        case .unreadable: return .refused("cannot read the new process's message; its version may be incompatible")
        case .message(let message): return event(of: message, from: newProcess)
        }
    }

    private func event(of message: UpgradeMessage, from newProcess: UpgradeSuccessorProcess) -> UpgradeStateMachine
        .Event?
    {
        switch message {
        case .hello:
            let offer = UpgradeOffer(
                node.configuration, workers: node.workers.count,
                guardVersion: node.hasGuard ? MessageToVirtualIPGuard.version : 0)
            return newProcess.send(.offer(offer)) ? nil : .exited
        case .prepared(let version):
            let participant: UpgradeParticipant = .init(.newProcess, pid: newProcess.pid ?? 0, version: version)
            if let reason = UpgradeParticipant.refusal(among: [participant]) { return .refused(reason) }
            return .prepared(version: version)
        case .refused(let reason): return .refused(reason)
        case .consensusStarted: return .consensusStarted
        case .serving:
            // The new process is serving, so this one no longer has to close its listeners when the lease on the
            // virtual addresses expires.
            leaseEnd = .distantFuture
            consensusPause = suspendedAt.map { .now() - $0 }
            return .serving
        case .stable: return .stable
        case .adoptsTLS:
            newProcessAdoptsTLS = true
            return nil
        case .offer, .listeners, .state, .connections, .tunnels, .tlsConnections, .cutoffChannel,
            .connectionChannel, .remainingLoad, .admissions, .endedAdmissions, .cutoffs,
            .grants:
            return .refused("the new process sent an unexpected message")
        }
    }

    private func perform(_ action: UpgradeStateMachine.Action) {
        switch action {
        case .start(let candidate): start(candidate)
        case .requestPause: requestLongLease()
        case .suspend: suspend()
        case .sendState(let continuing):
            guard let newProcess, let suspended,
                suspended.send(continuing: continuing, isRollback: candidate == .previous, through: newProcess.send)
            else {
                return events.append(.exited)
            }
        case .handOverClients: leaveToNewProcess()
        case .kill:
            guard let newProcess else { return }
            if !newProcess.kill() { events = [.unrecoverable("cannot stop the new process \(newProcess.pid ?? 0)")] }
            self.newProcess = nil
        case .finish(let outcome): self.outcome = outcome
        }
    }

    private func start(_ candidate: UpgradeStateMachine.Candidate) {
        (newProcessAdoptsTLS, self.candidate) = (false, candidate)
        if candidate == .previous {
            Log.error("upgrade: the new process failed; starting the previous version again")
        }
        do throws(SystemError) {
            newProcess = try UpgradeSuccessorProcess(
                program: candidate == .new ? program : "/proc/self/exe", configPath: node.context.configPath,
                environment: candidate == .new ? node.environmentChanges() : [])
            events.append(.started)
        } catch { events.append(.startFailed("\(error)")) }
    }

    /// This thread tells the peers itself, because consensus could stop before the forwarder's thread has run.
    private func announceToForwarders() {
        guard let forwarder = node.migration?.forwarder else { return }
        forwarder.handle(.upgrading)
        let message = ConnectionMigrationMessage.forwarding(.upgrading).encoded()
        for peer in node.view.current?.connected ?? [] { node.raft.send(peerMessage: message, to: peer) }
    }

    private func requestLongLease() {
        node.mover.request { $0.isUpgrading = true }
        announceToForwarders()
        node.announce(isUpgrading: true)
        node.raft.requestLongLease()
        let deadline = Instant.now() + (node.timing.longLeaseDuration - Self.minRemainingGrant)
        while Instant.now() < deadline {
            if node.view.current?.raft.hasLeases(beyond: .now() + Self.minRemainingGrant) == true {
                return events.append(.pauseGranted)
            }
            sleep(for: Self.pollInterval)
        }
        events.append(
            .pauseDenied(
                "the other nodes did not agree to the pause for the switch; see `gwnode status`"))
    }

    private func suspend() {
        suspendedAt = .now()
        guard let suspended = node.suspend() else {
            return events.append(.unrecoverable("consensus did not stop; see the previous log lines"))
        }
        self.suspended = suspended
        if !node.hasGuard, let end = suspended.leaseEnd(node.timing.longLeaseDuration) { leaseEnd = end }
        events.append(.suspended)
    }

    /// Closes the listeners on the virtual addresses when their lease expires during an upgrade. On a node without a
    /// guard process to remove the addresses, nothing else would stop serving them.
    private func releaseAddresses() {
        leaseEnd = .distantFuture
        let addresses = Set(node.view.current?.heldAddresses ?? [])
        Log.error("upgrade: the switch took longer than the lease; releasing the virtual addresses")
        node.workers.removeListeners(on: addresses)
    }

    private func leaveToNewProcess() {
        if let newProcess { cutoffs.subscribe(at: newProcess) }
        olderChannels += node.inheritedConnections.takeChannels()
        for channel in olderChannels { _ = newProcess?.send(.connectionChannel, [channel.raw]) }
        guard departing == nil else { return }
        if !newProcessAdoptsTLS { Log.info("upgrade: the new process cannot continue TLS connections; they end here") }
        let departing = DepartingConnections(migratesTLS: newProcessAdoptsTLS)
        self.departing = departing
        node.workers.transferToNewProcess(departing, until: .now() + node.configuration.upgradeTimeout)
    }

    private func transferIdleConnections() {
        guard let departing else { return }
        transferTunnels(departing)
        for socket in departing.take() {
            // The start of an upload may have been read ahead, and only the message for TLS has room for that.
            let fitsDatagram: Bool = socket.tls == nil && socket.unread.count <= DescriptorChannel.maxBytes / 2
            if fitsDatagram { pendingSockets.append(socket) } else { pendingTLSSockets.append(socket) }
        }
        transferTLSConnections()
        while !pendingSockets.isEmpty {
            var batch: [DetachedSocket] = []
            var bytes = 0
            for socket in pendingSockets.prefix(DescriptorChannel.maxDescriptors)
            where bytes < UpgradeMessage.Limit.unread {
                batch.append(socket)
                bytes += socket.unread.count
            }
            let message = UpgradeMessage.connections(unread: batch.map(\.unread))
            guard newProcess?.send(message, batch.map(\.descriptor)) == true else {
                // The idle connections could not be sent. Close them only if the upgrade has finished, because until
                // then a process started for a rollback may still take them.
                if sequence.isFinished { closePendingSockets() }
                return
            }
            for socket in batch { close(socket.descriptor) }
            connectionsHandedOver += batch.count
            pendingSockets.removeFirst(batch.count)
        }
    }

    private func transferTunnels(_ departing: DepartingConnections) {
        pendingTunnels += departing.takeTunnels()
        while !pendingTunnels.isEmpty {
            let batch = pendingTunnels.prefix(MigratedTunnel.batchSize)
            if handOver(.tunnels, MigratedTunnel.encodeToFile(batch), batch.flatMap(\.descriptors)) {
                connectionsHandedOver += batch.count
            } else {
                guard sequence.isFinished else { return }
                for tunnel in batch { tunnel.reset() }
            }
            pendingTunnels.removeFirst(batch.count)
        }
    }

    private func transferTLSConnections() {
        while !pendingTLSSockets.isEmpty {
            let batch = pendingTLSSockets.prefix(DetachedSocket.batchSize)
            if handOver(.tlsConnections, DetachedSocket.encodeToFile(batch), batch.map(\.descriptor)) {
                connectionsHandedOver += batch.count
            } else {
                guard sequence.isFinished else { return }
                for socket in batch { close(socket.descriptor) }
            }
            pendingTLSSockets.removeFirst(batch.count)
        }
    }

    /// Sends sockets with the file that describes them, and closes them. If this fails, the new process has got nothing,
    /// so they may go to another one. Otherwise they must not, because two processes would use the same TLS nonces.
    private func handOver(_ message: UpgradeMessage, _ file: consuming FileDescriptor?, _ sockets: [Int32]) -> Bool {
        guard let file = file?.take() else { return false }
        defer { close(file) }
        guard newProcess?.send(message, [file] + sockets) == true else { return false }
        for socket in sockets { close(socket) }
        return true
    }

    private func closePendingSockets() {
        for socket in pendingSockets { close(socket.descriptor) }
        pendingSockets = []
    }
}
