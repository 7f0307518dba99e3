import Admin
import Control
import Glibc
import Model
import Posix
import Proxy
import Raft
import Synchronization
import VirtualIP

/// The old process's side of an upgrade, in which a new process takes over from this one.
extension GatewayNode {
    private static let certificateReloadTimeout = Nanoseconds.seconds(10)
    private static let maxWaitForMove = Nanoseconds.seconds(5)
    /// This is enough for the default `pauseTolerance`, and for the resets that follow it.
    private static let maxWaitForResets: Nanoseconds = .seconds(5)

    package enum UpgradeState: Equatable, Sendable {
        case none
        /// An upgrade has been requested but has not begun, so a stop still cancels it.
        case waiting
        /// The node is stopping, so no upgrade may begin.
        case excluded
        case inProgress
        /// A new process has taken over, and this one serves the connections that could not move to it.
        case draining
        /// The in-place upgrade is over: a new process has taken over, and this process has finished the connections
        /// that could not move to it.
        case done
        /// The upgrade failed, and no process could take over.
        case failed(String)
    }

    package var isReplaced: Bool {
        switch upgradeState.withLock({ $0 }) {
        case .none, .waiting, .excluded, .inProgress, .draining: false
        case .done, .failed: true
        }
    }

    /// Call this before a stop. Returns false if an upgrade has already begun.
    package func excludeUpgrades() -> Bool {
        upgradeState.withLock { state in
            if state == .none || state == .waiting { state = .excluded }
            return state != .inProgress && state != .draining
        }
    }

    /// Whether systemd regards this process as the service's main process, the only one that may notify it.
    package var isMainProcess: Bool {
        isProven && upgradeState.withLock { [.none, .waiting, .excluded, .inProgress].contains($0) }
    }

    /// Returns what the new process of an upgrade needs in order to see the current variables of the service.
    func environmentChanges() -> [String] {
        do throws(SystemError) {
            let current = try ServiceEnvironment.read(forNodeFile: context.configPath)
            return current?.changes(since: serviceEnvironment ?? ServiceEnvironment(parsing: "")) ?? []
        } catch {
            Log.warning(
                "upgrade: changes of \(ServiceEnvironment.path) wait for a restart: \(error); \(error.hint)")
            return []
        }
    }

    /// Starts the executable that is now installed at this process's original path, and lets it take over. `done` is
    /// called when the upgrade has succeeded or failed, possibly on another thread.
    package func upgrade(done: @escaping UpgradeTrigger.Completion) {
        if let blocker = upgradeBlocker ?? advanceUpgrade(from: .none, to: .waiting) {
            return done(.failure(.upgrade(blocker)))
        }
        do throws(SystemError) {
            let thread = try Posix.Thread(name: "upgrade", stackBytes: 1 << 20) { [self] in runUpgrade(done) }
            thread.detach()
        } catch {
            _ = advanceUpgrade(from: .waiting, to: .none)
            done(.failure(.upgrade("\(error)")))
        }
    }

    /// Only this process knows the clients of a node that has just failed or left.
    private func awaitResets() {
        guard let forwarder = migration?.forwarder else { return }
        let request: Instant = .now()
        func wait(upTo limit: Nanoseconds) -> Bool {
            sleep(until: request + limit, checkingEvery: .milliseconds(5)) {
                forwarder.pendingResets.areSettled(since: request, at: .now())
                    || upgradeState.withLock { $0 == .excluded }
            }
        }
        if wait(upTo: .milliseconds(500)) { return }
        Log.info("upgrade: waiting until the connections of a silent node have continued or been reset")
        _ = wait(upTo: Self.maxWaitForResets)
    }

    private func runUpgrade(_ done: UpgradeTrigger.Completion) {
        awaitResets()
        if let blocker = advanceUpgrade(from: .waiting, to: .inProgress) { return done(.failure(.upgrade(blocker))) }
        // Spread addresses move by themselves, so a script that reloads cannot know when to expect a move.
        let isReserved = sleep(until: .now() + Self.maxWaitForMove, checkingEvery: .milliseconds(5)) {
            mover.request { $0.reserve() }
        }
        guard isReserved else {
            setUpgradeState(.none)
            return done(.failure(.upgrade("virtual addresses are moving; try again in a moment")))
        }
        // Once the new process has reported its own key, other nodes reject the packets that this one forwards.
        mover.forwarder?.finish()
        Log.info("upgrade: starting \(programPath) to replace this process", [.event("upgrade-begun")])
        let driver = UpgradeDriver(self, program: programPath)
        switch certificateBlockerAfterReload.map({ .aborted(because: $0) }) ?? driver.run() {
        case .aborted(let reason):
            Log.error(
                "upgrade: canceled, this process keeps running: \(reason)", [.event("upgrade-failed"), .reason(reason)])
            announce(isUpgrading: false)
            releaseReservation()
            done(.failure(.upgrade("upgrade canceled, version \(gwnodeVersion) keeps running: \(reason)")))
        case .failed(let reason):
            Log.error("upgrade: no process could take over: \(reason)", [.event("upgrade-failed"), .reason(reason)])
            done(.failure(.upgrade("upgrade failed, no process could take over and this one stops: \(reason)")))
            setUpgradeState(.failed(reason))
        case .rolledBack(let reason):
            Log.error(
                "upgrade: a new process of version \(gwnodeVersion) has taken over: \(reason)",
                [.event("upgrade-failed"), .reason(reason)])
            done(
                .failure(
                    .upgrade("upgrade failed, version \(gwnodeVersion) is running again in a new process: \(reason)")))
            drainAfterUpgrade(driver)
        case .upgraded(let version):
            Log.info(
                "upgrade: process \(driver.newProcessID ?? 0) of version \(version) has taken over",
                [.event("upgrade-done"), .version(version), .pid(driver.newProcessID ?? 0)])
            done(
                .success(
                    UpgradeDocument(
                        from: gwnodeVersion, to: version, pid: driver.newProcessID ?? 0,
                        pauseMilliseconds: driver.consensusPause?.milliseconds ?? 0,
                        connectionsHandedOver: driver.connectionsHandedOver,
                        connectionsLeft: Int(workers.statistics.clientConnections))))
            drainAfterUpgrade(driver)
        }
    }

    /// Reloads the certificate files, then describes one that would block an in-place upgrade because this process
    /// still uses it but a new process could not load it. Nil if there is none. The reload matters because operators
    /// often upgrade right after renewing a certificate.
    private var certificateBlockerAfterReload: String? {
        let now = Instant.now()
        reloadCertificates(acceptsRegressions: false)
        let hasReloaded = sleep(until: now + Self.certificateReloadTimeout, checkingEvery: .milliseconds(2)) {
            dataPlane.withState { $0.certificatesReadAt >= now }
        }
        guard hasReloaded else { return "reading the certificates timed out; try again" }
        return dataPlane.withState { $0.fallbackProblem }.map {
            "\($0); the new process could not load it: fix it first"
        }
    }

    /// After an in-place upgrade, serves the remaining client connections until each has closed or has become idle and
    /// moved to the new process.
    private func drainAfterUpgrade(_ driver: UpgradeDriver) {
        setUpgradeState(.draining)
        if let pid = driver.newProcessID { SystemdNotifier().notifyMainProcess(pid) }
        // The old process of an upgrade no longer needs health checks: its remaining requests end soon, or are streams
        // that already have a backend.
        context.prober.stop()
        // Stay alive for at least a second, so that the response to the upgrade request is sent even if nothing else is
        // left to do.
        let earliestExit = Instant.now() + .seconds(1)
        driver.transferRemainingConnections()
        sleep(for: earliestExit - .now())
        setUpgradeState(.done)
    }

    private func setUpgradeState(_ state: UpgradeState) { upgradeState.withLock { $0 = state } }

    /// Returns what prevents the step, or nil if it was taken.
    private func advanceUpgrade(from expected: UpgradeState, to next: UpgradeState) -> String? {
        upgradeState.withLock { state in
            if state == .excluded { return "the node is stopping" }
            guard state == expected else { return "an upgrade is already in progress" }
            state = next
            return nil
        }
    }

    /// This thread tells the peers itself, because consensus could stop before the control thread has run.
    func announce(isUpgrading: Bool) {
        dataPlane.vitals.update { $0.isUpgrading = isUpgrading }
        let message: [UInt8] = dataPlane.vitals.current.encoded(wallTime: .now())
        for peer in view.current?.connected ?? [] { raft.send(peerMessage: message, to: peer) }
    }

    private func releaseReservation() {
        mover.request { $0.endReservation() }
        setUpgradeState(.none)
    }

    /// The minimal init of `docker run --init` and the like ends the container when its first child exits.
    private static var isMainProcessOfContainer: Bool {
        if getpid() == 1 { return true }
        guard getppid() == 1, let name = try? readFile("/proc/1/comm", limit: 64) else { return false }
        return ["docker-init", "podman-init", "tini", "catatonit", "dumb-init"].contains { name.starts(with: $0.utf8) }
    }

    private var upgradeBlocker: String? {
        if Self.isMainProcessOfContainer {
            return "this is the main process of a container; replace the container instead"
        }
        if !isProven { return "the previous upgrade is not complete; try again in a few seconds" }
        if configuration.virtualAddress.guardTarget != nil, !hasGuard {
            return
                "the virtual addresses have no guard process and would be lost during the upgrade: drain the node, then "
                + "restart it"
        }
        if dataPlane.vitals.current.impairments.contains(.divergedLog) {
            return "this node has other data than the leader; see `gwnode status`"
        }
        if dataPlane.vitals.current.impairments.affectVotes || view.current?.raft.storage == .failed {
            return
                "the disk with the data directory is slow or has failed, so the switch would interrupt clients; see `gwnode status`"
        }
        do throws(SystemError) { try requireExecutable(programPath) } catch { return "\(error)" }
        return nil
    }

    /// Stops consensus and everything that depends on it for an in-place upgrade, but leaves virtual addresses,
    /// listeners and connections in place. Returns nil if Raft fails to suspend.
    func suspend() -> UpgradeHandoffState? {
        let hadQuorum = view.current?.raft.hasQuorum ?? false
        let sockets = [raft.descriptors.lock, raft.descriptors.listener, admin.local.descriptor].map(
            FileDescriptor.duplicate)
        let noticeSocket = notices.map { FileDescriptor.duplicate(of: $0.descriptor) }
        let remoteAdmin = admin.duplicateRemoteListener()
        admin.releaseListeners()
        raft.perform { $0.leaveAddressesToNewProcess() }
        context.limits.stop()
        let (isSuspended, continuation) = raft.suspend()
        guard isSuspended else {
            for descriptor in sockets + remoteAdmin.values.joined() { close(descriptor) }
            if let noticeSocket { close(noticeSocket) }
            return nil
        }
        addressHook?.suspend()
        let guardState = passGuard?()
        stopControl()
        notices?.stop()
        migration?.stop(isUpgrade: true)
        return UpgradeHandoffState(
            continuation: continuation, hadQuorum: hadQuorum,
            listeners: workers.duplicatedListeners.merging(remoteAdmin, uniquingKeysWith: +), sockets: sockets,
            notices: noticeSocket, guardState: guardState)
    }
}
