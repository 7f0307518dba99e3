import Model
import Posix

/// The attempts of one request to get a response from an upstream: the current attempt, a hedged one, the backends that
/// have failed, and the request's position in the upstream's queue. This state is independent of HTTP.
struct Attempts {
    /// Whether the next attempt is charged to the upstream's retry budget.
    enum RetryCost {
        /// The retry is not charged to the upstream's retry budget, because no backend can have received the request.
        case none
        /// A backend may have received the request, but the retry is free. See `recordLostConnection`.
        case waived
        case due, paid
    }

    /// The state of a request that is queued for upstream capacity or for a reachable backend.
    struct WaitState {
        /// The placeholder for the queue ticket of a request that handles an upstream outage, by probing a backend,
        /// without having been in the upstream's queue.
        static let notQueued = UInt64.max

        /// The request's ticket in the upstream's `UpstreamRequestQueue`. It is 0 if the request is neither waiting nor probing
        /// a backend on behalf of queued requests.
        var ticket: UInt64 = 0
        /// Whether the request was woken from the queue, and may therefore go ahead of those still queued.
        var isWoken = false
        /// Whether the current attempt tests an unreachable backend, on behalf of the queued requests, to see whether
        /// it has recovered.
        var isProbing = false
        var isForCapacity = false
        var isForBackend = false
        var deadline = Instant.zero
    }

    /// The routing table that holds the upstream, or nil if the request was never routed.
    var table: UnsafeMutablePointer<WorkerRoutingTable>?
    /// The index of the request's upstream in `RoutingTable.targets`, or -1 if the request has no upstream.
    var upstreamIndex: Int32 = -1
    var current = BackendAttempt()
    /// The hedged attempt at a second backend. It exists only until a response starts, and never shares a connection
    /// with `current`.
    var hedged = BackendAttempt()
    var hedge = HedgeStateMachine()
    /// The number of attempts that the request has made so far and that count against the upstream's retry limit.
    var count = 0
    var tried = TriedBackends()
    /// One bit for each backend that has failed this request, by its index modulo 64. Unlike `tried`, it is never reset.
    private var failedBackends: UInt64 = 0
    /// The index of the backend that the client's sticky session names, or -1 for none.
    var stickyBackend: Int32 = -1
    var retryCost = RetryCost.none
    private var hasLostConnection: Bool = false
    /// Whether the next attempt must open a new connection, because a pooled one turned out to be dead.
    var needsFreshConnection = false
    var wait = WaitState()
    /// The start of the first attempt that a busy backend did not accept.
    var unacceptedSince: Instant?
    /// The number of attempts that a backend has dropped after working on them for long.
    private(set) var droppedLongAttempts: UInt8 = 0
    /// Whether the next connection only finds out if the backend that dropped the request is still running.
    var isTestingForRestart: Bool = false

    @inline(__always)
    var upstream: UnsafePointer<CompiledUpstream>? {
        guard let table, upstreamIndex >= 0 else { return nil }
        return table.pointee.targets.baseAddress! + Int(upstreamIndex)
    }

    /// The backend of the current attempt, or nil if no attempt is in progress.
    @inline(__always)
    var backend: UnsafePointer<CompiledBackend>? {
        guard let upstream, current.backendIndex >= 0 else { return nil }
        return upstream.pointee.backends.baseAddress! + Int(current.backendIndex)
    }

    var routingTable: RoutingTable? { table?.pointee.table.takeUnretainedValue() }

    /// The name of the upstream, or an empty string if there is none.
    var upstreamName: String { upstream.flatMap { routingTable?.upstreamNames[Int($0.pointee.index)] } ?? "" }

    func hasFailed(at backend: Int32) -> Bool { failedBackends & (1 &<< UInt64(truncatingIfNeeded: backend)) != 0 }

    /// Records that the current attempt failed through the backend's fault. The next attempt prefers another backend,
    /// but the backend of a sticky session gets a second one.
    mutating func recordBackendFault(cost: RetryCost, at now: Instant) {
        let backend = current.backendIndex
        let staysSticky =
            backend >= 0 && backend == stickyBackend && !hasFailed(at: backend)
            && upstream?.pointee.isInService(backend, now) == true
        failedBackends |= 1 &<< UInt64(truncatingIfNeeded: backend)
        retryCost = cost
        if !staysSticky || cost == .paid { tried.insert(backend) }
    }

    /// Records that a connection ended after the request may have arrived, and returns the cost of a retry.
    ///
    /// A backend that dies drops all its requests at once, and one that closes idle connections unannounced drops a
    /// steady share. Neither is a retry storm, so the default budget does not count a request's first loss.
    mutating func recordLostConnection(wasReused: Bool, at now: Instant) -> RetryCost {
        defer { hasLostConnection = true }
        guard !hasLostConnection, let upstream, upstream.pointee.retry.budget == RetryBudgetSettings() else {
            return .due
        }
        return wasReused || upstream.pointee.hasAlternative(to: current.backendIndex, tried, now) ? .waived : .due
    }

    /// Returns how much longer a TLS or HTTP/2 handshake may take that has reached the default connect timeout, or nil.
    /// It waits in the backend's listen backlog, where a new connection would start at the end.
    func handshakeExtension(openedAt start: Instant, at now: Instant) -> Nanoseconds? {
        guard let upstream, let backend, upstream.pointee.retry.waitsForBusyBackends else { return nil }
        let timeouts: UpstreamTimeouts = upstream.pointee.timeouts
        guard timeouts.connect == UpstreamTimeouts.standard.connect, now < start + timeouts.response else { return nil }
        let canGoElsewhere: Bool =
            stickyBackend != current.backendIndex
            && upstream.pointee.hasAlternative(to: current.backendIndex, tried, now, includingBackups: false)
        if !canGoElsewhere, now - backend.pointee.counters.pointee.lastHeldRequest() < timeouts.connect {
            return timeouts.connect
        }
        let silence: Nanoseconds = now - max(start, backend.pointee.counters.pointee.lastResponse())
        let hasAlternative: Bool = upstream.pointee.hasAlternative(to: current.backendIndex, tried, now)
        return silence < (hasAlternative ? timeouts.connect : BackendCounters.maximumSilence) ? timeouts.connect : nil
    }

    /// Records that the backend has stopped, so that it has not dropped the request on purpose.
    mutating func recordRestart() {
        guard isTestingForRestart else { return }
        (isTestingForRestart, droppedLongAttempts) = (false, 0)
    }

    mutating func recordDroppedLongAttempt() {
        droppedLongAttempts += 1
        tried.insert(current.backendIndex)
    }

    /// Records that the current attempt got a pooled connection that was no longer usable. That is not the backend's
    /// fault, so the attempt does not count against the retry limit, and the next one may use the same backend.
    mutating func recordStaleConnection(cost: RetryCost) {
        needsFreshConnection = true
        count -= 1
        retryCost = cost
    }

    /// Switches the request to its upstream's entry in a newer routing table. Returns false if that table no longer has
    /// the upstream.
    mutating func move(to newTable: UnsafeMutablePointer<WorkerRoutingTable>) -> Bool {
        let routingTable = newTable.pointee.table.takeUnretainedValue()
        guard let upstream, let target = routingTable.target(matching: upstream.pointee, of: upstreamName) else {
            return false
        }
        return move(to: target, in: newTable)
    }

    /// Returns false if the request was not prepared for the kind of upstream that `target` is.
    mutating func move(to target: Int32, in newTable: UnsafeMutablePointer<WorkerRoutingTable>) -> Bool {
        guard let upstream else { return false }
        let routingTable = newTable.pointee.table.takeUnretainedValue()
        // The request's script, and the PROXY header of a subrequest, were prepared for the old settings.
        let new = routingTable.targets[Int(target)]
        guard (new.fastCGI == nil) == (upstream.pointee.fastCGI == nil),
            new.proxyProtocol == upstream.pointee.proxyProtocol
        else { return false }
        if stickyBackend >= 0 {
            let stickyID = upstream.pointee.backends[Int(stickyBackend)].runtimeID
            let newIndex = routingTable.targets[Int(target)].backends.firstIndex { $0.runtimeID == stickyID }
            stickyBackend = newIndex.map { Int32($0) } ?? -1
        }
        tried = TriedBackends()
        table = newTable
        upstreamIndex = target
        return true
    }
}

/// The facts that `AttemptScheduler` needs about the request that makes the attempts.
struct AttemptRequestInfo {
    /// Identifies the request in the upstream's queue.
    var slot: RequestSlot
    var clientAddress: IPAddress
    var startedAt: Instant
    /// Whether all request bytes consumed so far are still buffered, so that the request can be sent to a backend
    /// again.
    var isReplayable: Bool
    /// Whether an earlier attempt to send this request to a backend has failed.
    var isRetried: Bool
    /// Whether the request may wait in the upstream's queue. A mirror must not take a place there from real traffic.
    var mayQueue: Bool
}

/// The next thing that a request has to do to reach a backend, as decided by `AttemptScheduler`.
enum BackendAttemptDecision {
    /// Connect to the backend at this index of the upstream.
    case connect(Int32)
    /// The request backs off for this delay, and then selects a backend again.
    case backOff(Nanoseconds)
    /// The request waits in the upstream's queue. The worker calls `checkQueued` after this delay, unless the request
    /// is woken first.
    case wait(Nanoseconds)
    /// Fail, because no backend can take the request or its attempts are used up.
    case unavailable
    case queueFull
    case queueTimeout
}
