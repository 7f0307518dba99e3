import CLinux
import Glibc
import Posix
import Raft
import Synchronization

/// The gateway's supervisor thread, which reads the reports of the guard process and restarts that process when it
/// exits.
extension VirtualIPGuardSupervisor {
    func supervise() {
        // Run at high priority, because a report that is read late makes the guard process look unresponsive, which
        // gets it killed.
        ThreadPriority.raise()
        var delay = Self.minRestartDelay
        while true {
            let startedAt = Instant.now()
            readReports()
            if state.withLock({ $0.isDetached }) { return }
            let exitStatus = cleanUpAfterExit()
            guard let exitStatus else { return }
            Log.error(
                "vip: the guard process ended with \(exitStatus); this node holds no virtual address until a new guard runs",
                [.event("guard-lost"), .reason("\(exitStatus)")])
            onChange()
            delay =
                Instant.now() - startedAt > Self.maxRestartDelay
                ? Self.minRestartDelay : min(delay * 2, Self.maxRestartDelay)
            while !tryStart(after: delay) { delay = min(delay * 2, Self.maxRestartDelay) }
            onChange()
        }
    }

    /// Waits for `delay` and starts a guard process. Returns true if one is running or no longer needed, and false if
    /// the start failed.
    private func tryStart(after delay: Nanoseconds) -> Bool {
        sleep(for: delay)
        if state.withLock({ $0.isStopping }) { return true }
        do throws(VirtualIPError) {
            try start()
            Log.info("vip: restarted the guard process", [.event("guard-started")])
            return true
        } catch {
            Log.error("vip: \(error)")
            return false
        }
    }

    /// Processes the reports of the guard process until it exits or the new process of an upgrade adopts it.
    private func readReports() {
        let (channel, interfaceLock) = state.withLock { ($0.channel, $0.interfaceLock) }
        guard let channel, let interfaceLock else { return }
        while let report = Self.nextReport(
            channel.raw, until: .distantFuture, orWhen: handoffEvent.raw, for: interfaceLock)
        {
            if case .problems(let problems) = report {
                updateProblems(problems)
                onChange()
            }
            guard case .state(let new) = report else { continue }
            let hasChanged = state.withLock { state in
                let before = state.view.state
                state.view.state = new
                if new.held.lacksAny(of: before?.held ?? []) { state.view.reportedLosses += 1 }
                // A report with a resignation has no room for the state of the local lease.
                if new.resignation != nil, let before { state.view.state?.localLease = before.localLease }
                state.view.resignation = new.resignation ?? state.view.resignation
                if new.sequence == state.view.lastSequence {
                    state.view.unconfirmedSince = nil
                } else if new.sequence != before?.sequence {
                    state.view.unconfirmedSince = .now()
                }
                return new.resignation != nil || before?.held != new.held
                    || before?.pendingRemoval != new.pendingRemoval
                    || before?.ingressBlock != new.ingressBlock
                    || (new.isClear && state.lease == nil) || before?.fence != new.fence
            }
            if hasChanged { onChange() }
        }
    }

    /// Removes the virtual addresses that an exited guard process left behind. Returns its exit status, or nil if it
    /// was asked to stop.
    private func cleanUpAfterExit() -> String? {
        descriptorStore?.disconnect()
        let exitStatus = state.withLock { $0.process }.map { $0.waitForExit(Self.exitTimeout) }
        let addresses = state.withLock { state in
            if let term = state.lease?.term { state.view.lastLostTerm = max(state.view.lastLostTerm, term) }
            state.channel = nil
            state.process = nil
            state.lease = nil
            state.view.state = nil
            state.view.identity = nil
            state.view.unconfirmedSince = nil
            state.view.isCleared = false
            return state.addresses ?? []
        }
        updateProblems([])
        let isCleared = remove(addresses)
        return state.withLock { state in
            state.view.isCleared = isCleared
            return state.isStopping ? nil : exitStatus
        }
    }

    private func remove(_ addresses: [IPAddress]) -> Bool {
        let index = if_nametoindex(interface)
        do throws(SystemError) {
            var socket = try NetlinkSocket()
            for address in addresses { try socket.deleteIfPresent(address, interface: index) }
            for other in try socket.addresses() where other.isVirtual && addresses.contains(other.address) {
                try socket.deleteIfPresent(other.address, interface: other.interface)
            }
            return true
        } catch {
            Log.error("vip: \(error)")
            return false
        }
    }

    /// Returns the next report from the guard process, or nil if it exits, the deadline passes or `event` is signalled.
    /// While it waits, it closes the connections of processes that ask who owns `interfaceLock`.
    static func nextReport(
        _ raw: Int32, until deadline: Instant, orWhen event: Int32 = -1, for interfaceLock: NetworkInterfaceLock? = nil
    ) -> MessageFromVirtualIPGuard? {
        var buffer = [UInt8](repeating: 0, count: MessageToVirtualIPGuard.Limit.maxBytes)
        while true {
            let ready = Poll.wait(forInput: [raw, event, interfaceLock?.raw ?? -1], until: deadline)
            guard ready.contains(where: { !$0.isEmpty }), ready[1].isEmpty else { return nil }
            if !ready[2].isEmpty { interfaceLock?.drainOwnerQueries() }
            let count = retryingOnInterrupt { recv(raw, &buffer, buffer.count, Int32(MSG_DONTWAIT)) }
            if count < 0 && errno == EAGAIN { continue }
            guard count > 0 else { return nil }
            do throws(BinaryDecodingError) {
                return try MessageFromVirtualIPGuard(decoding: Array(buffer[..<count]))
            } catch {
                Log.error("vip: cannot read the guard's message: \(error)")
            }
        }
    }
}
