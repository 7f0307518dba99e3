import Gateway
import Glibc
import Posix
import Raft
import Synchronization
import VirtualIP

/// The old process's side of an upgrade, in which a new process takes over from this one.
extension GatewayNode {
    private static let readingLimit = Nanoseconds.seconds(10)

    enum UpgradeState: Equatable, Sendable {
        case none
        case underWay
        /// The new process has taken over, and this process has finished the connections that could not move.
        case done
        /// The upgrade failed, and no process could take over.
        case failed(String)
    }

    var isReplaced: Bool {
        switch replacement.withLock({ $0 }) {
        case .none, .underWay: false
        case .done, .failed: true
        }
    }

    var isBeingReplaced: Bool { replacement.withLock { $0 } == .underWay }

    /// Starts the executable that is now installed at this process's original path, and lets it take over. `done` is
    /// called when the upgrade has succeeded or failed, possibly on another thread.
    func upgrade(done: @escaping UpgradeTrigger.Completion) {
        if let obstacle = obstacleToUpgrade ?? reserve() { return done(.failure(.upgrade(obstacle))) }
        do throws(SystemError) {
            let thread = try Posix.Thread(name: "upgrade", stackBytes: 1 << 20) { [self] in runUpgrade(done) }
            thread.detach()
        } catch {
            letGo()
            done(.failure(.upgrade("\(error)")))
        }
    }

    private func runUpgrade(_ done: UpgradeTrigger.Completion) {
        Log.info("upgrade: starting \(program) to replace this process", [.event("upgrade-begun")])
        let run = UpgradeDriver(self, program: program)
        switch certificateAtStake.map({ .kept(because: $0) }) ?? run.run() {
        case .kept(let reason):
            Log.error(
                "upgrade: canceled, this process keeps running: \(reason)", [.event("upgrade-failed"), .reason(reason)])
            letGo()
            done(.failure(.upgrade("upgrade canceled, version \(gwnodeVersion) keeps running: \(reason)")))
        case .failed(let reason):
            Log.error("upgrade: no process could take over: \(reason)", [.event("upgrade-failed"), .reason(reason)])
            done(.failure(.upgrade("upgrade failed, no process could take over and this one stops: \(reason)")))
            end(.failed(reason))
        case .restored(let reason):
            Log.error(
                "upgrade: a new process of version \(gwnodeVersion) has taken over: \(reason)",
                [.event("upgrade-failed"), .reason(reason)])
            done(
                .failure(
                    .upgrade("upgrade failed, version \(gwnodeVersion) is running again in a new process: \(reason)")))
            leave(run)
        case .upgraded(let version):
            Log.info(
                "upgrade: process \(run.newProcessID ?? 0) of version \(version) has taken over",
                [.event("upgrade-done"), .version(version), .pid(run.newProcessID ?? 0)])
            done(
                .success(
                    UpgradeDocument(
                        from: gwnodeVersion, to: version, pid: run.newProcessID ?? 0,
                        pauseMilliseconds: run.pause?.milliseconds ?? 0,
                        connectionsHandedOver: run.connectionsPassedOn,
                        connectionsLeft: Int(workers.statistics.clientConnections))))
            leave(run)
        }
    }

    /// Describes a certificate that this process still uses but a new process could not load, or nil if there is none.
    /// The files are reloaded first, because operators often upgrade right after renewing a certificate.
    private var certificateAtStake: String? {
        let now = Instant.now()
        reloadCertificates()
        while serving.withState({ $0.certificatesReadAt < now }) {
            if Instant.now() - now > Self.readingLimit { return "reading the certificates timed out; try again" }
            _ = poll(nil, 0, 2)
        }
        return serving.withState { $0.bridged }.map {
            "\($0); the new process could not load it: fix it first"
        }
    }

    /// Serves the connections that could not move to the new process until they close.
    private func leave(_ run: UpgradeDriver) {
        if let pid = run.newProcessID { SystemdNotifier().nameMainProcess(pid) }
        // Health checks are no longer needed: the remaining requests end soon, or are streams that already have a
        // backend.
        prober.stop()
        // Stay alive for at least a second, so that the response to the upgrade request is sent even if nothing else is
        // left to do.
        let earliestEnd = Instant.now() + .seconds(1)
        run.passOnTheRest()
        while Instant.now() < earliestEnd { _ = poll(nil, 0, 10) }
        end(.done)
    }

    private func end(_ how: UpgradeState) { replacement.withLock { $0 = how } }

    private func reserve() -> String? {
        let isFree = replacement.withLock { replacement in
            guard replacement == .none else { return false }
            replacement = .underWay
            return true
        }
        guard isFree else { return "an upgrade is already in progress" }
        guard mover.reserve() else {
            end(.none)
            return "a leadership transfer is in progress; try again in a moment"
        }
        return nil
    }

    private func letGo() {
        raft.perform { $0.prepareToPause(false) }
        mover.letGo()
        end(.none)
    }

    private var obstacleToUpgrade: String? {
        if getpid() == 1 {
            return "this is the main process of a container; replace the container instead"
        }
        if !isProven { return "the previous upgrade is not complete; try again in a few seconds" }
        if case .netlink = configuration.virtualAddress, !hasGuard {
            return
                "the virtual addresses have no guard process and would be lost during the upgrade: drain the node, then "
                + "restart it"
        }
        if access(program, X_OK) != 0 { return "\(SystemError("run", program))" }
        return nil
    }

    /// Stops consensus and everything that depends on it, but leaves virtual addresses, listeners and connections in
    /// place. Returns nil if Raft fails to suspend.
    func suspend() -> SuspendedNode? {
        let hadQuorum = view.current?.raft.hasQuorum ?? false
        let sockets = [raft.descriptors.lock, raft.descriptors.listener, admin.descriptor].map(FileDescriptor.copy)
        let noticeSocket = notices.map { FileDescriptor.copy(of: $0.descriptor) }
        admin.leaveToNewProcess()
        raft.perform { $0.leaveAddresses() }
        limits.stop()
        let (isSuspended, continuation) = raft.suspend()
        guard isSuspended else {
            for descriptor in sockets { close(descriptor) }
            if let noticeSocket { close(noticeSocket) }
            return nil
        }
        let passed = passGuard?()
        stopControl()
        notices?.stop()
        migration?.stop()
        return SuspendedNode(
            continuation: continuation, hadQuorum: hadQuorum, listeners: workers.sharedListeners, sockets: sockets,
            notices: noticeSocket, passed: passed)
    }
}
