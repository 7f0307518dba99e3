import HTTP
import Model
import Posix

/// One worker's part in overload protection: its copy of the node's decision, and the times of its next checks.
struct WorkerOverload {
    /// A worker without clients keeps waking for this long, so that it frees its spare buffers.
    private static let trimPeriod: Nanoseconds = .seconds(3)

    private let manager: OverloadManager
    private let worker: Int
    private let counters: UnsafeMutablePointer<WorkerCounters>
    private var queueDelay: QueueDelayPolicy = QueueDelayPolicy()
    private var compression: CompressionBreaker = CompressionBreaker()
    private(set) var decision: OverloadDecision = OverloadDecision()
    private var memoryStage: OverloadStage = .normal
    private(set) var nextCheck: Instant = .zero
    private var nextSurvey: Instant = .zero
    private var nextEviction: Instant = .zero
    private var hadClientsAt: Instant = .zero
    /// Whether the last survey has left totals to withdraw or sockets to restore.
    private var needsFinalSurvey: Bool = false

    init(_ manager: OverloadManager, worker: WorkerHandle) {
        self.manager = manager
        self.worker = worker.index
        counters = worker.counters
    }

    func count(_ reason: ShedReason) { counters.pointee.shed[reason].pointee.increase() }

    func countAbort() { count(decision.isForTCPMemory ? .abortedForTCPMemory : .abortedForMemory) }

    func countIfAtBackendLimit(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.exchange.localResponse == .overloaded(.backendConnections) { count(.backendConnectionLimit) }
    }

    // MARK: - Periodic checks

    /// The kernel fills the sockets of requests in flight even while the worker sleeps.
    @inline(__always)
    func deadline(hasRequests: Bool) -> Instant {
        if hasRequests { return nextCheck }
        return nextCheck < hadClientsAt + Self.trimPeriod ? nextCheck + .seconds(1) : .distantFuture
    }

    /// Adopts the node's decision, and returns whether the worker has to survey its clients.
    mutating func check(hasClients: Bool, at now: Instant) -> Bool {
        let reading: OverloadManager.Reading = manager.reading(at: now)
        (decision, memoryStage, nextCheck) = (reading.decision, reading.memoryStage, reading.validUntil)
        if hasClients || needsFinalSurvey { hadClientsAt = now }
        return now >= nextSurvey && (hasClients && reading.needsSurveys || needsFinalSurvey)
    }

    mutating func finish(_ survey: MemorySurvey) {
        let isNeeded: Bool = manager.lastReading.needsSurveys || decision.stage > .normal
        needsFinalSurvey = isNeeded && (!survey.totals.holdings.isEmpty || decision.stage > .normal)
        manager.record(isNeeded ? survey.totals : MemorySurvey.Totals(), ofWorker: worker)
        let now: Instant = .now()
        // Nobody is shed for memory that is already free.
        if memoryStage >= .closingIdle { manager.trimHeap(unlessWithin: .milliseconds(100), at: now) }
        let reading: OverloadManager.Reading = manager.reading(at: now)
        (decision, memoryStage) = (reading.decision, reading.memoryStage)
        // Surveys take about 1 % of the worker's time, and 10 % near the budget. Their cost is estimated, because a
        // worker that was preempted during one must not pause for longer.
        nextSurvey = now + .microseconds(UInt64(counters.pointee.openSockets)) * (reading.isUrgent ? 5 : 50)
    }

    /// Limits how often the worker searches its connections for idle ones.
    mutating func mayEvict(at now: Instant) -> Bool {
        guard now >= nextEviction else { return false }
        nextEviction = now + .microseconds(UInt64(counters.pointee.openSockets))
        return true
    }

    // MARK: - Admission

    /// Returns how many responses may be compressed at once. A single compressor is no threat to the budget.
    func maxCompressors(at now: Instant) -> Int {
        if compression.isOpen(at: now) || queueDelay.isShedding(at: now) { return 0 }
        return memoryStage >= .skippingCompression ? 1 : .max
    }

    mutating func recordCompressed(_ request: UnsafeMutablePointer<Request>, at now: Instant) {
        compression.record(isAbandoned: request.pointee.exchange.failure == .clientGone, at: now) { CPUTime.ofThread }
    }

    @inline(never)
    mutating func refusesFirstRequest(on socket: Int32, at now: Instant) -> Bool {
        guard queueDelay.judge(socket: socket, at: now) == .refuse else { return false }
        count(.queueDelay)
        return true
    }

    @inline(__always)
    func refuses(_ request: UnsafeMutablePointer<Request>) -> Bool {
        decision.stage >= .refusing && refuses(WorkClass(request))
    }

    /// Only a response's head shows that it is a download or a stream.
    @inline(__always)
    func refusesResponse(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        to request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard decision.stage >= .refusing else { return false }
        return refusesResponse(
            head.traits.framing, to: request, isLive: ResponseBuffering.isLiveStream(head, source, fields))
    }

    /// A response of unknown length is usually a page.
    private func refusesResponse(
        _ framing: BodyFraming, to request: UnsafeMutablePointer<Request>, isLive: Bool = false
    ) -> Bool {
        guard request.pointee.exchange.request.method == .get,
            !request.pointee.isSubrequest
        else { return false }
        let isLarge: Bool =
            switch framing {
            case .none: false
            case .length(let length): length > WorkClass.largeBodyBytes
            case .chunked, .untilClose: decision.stage == .aborting
            }
        let mayBeStream: Bool = isLarge && decision.stage == .aborting || isLive
        return mayBeStream && refuses(WorkClass(request, kind: .stream))
            || isLarge && refuses(WorkClass(request, kind: .download))
    }

    @inline(__always)
    func refusesHit(_ request: UnsafeMutablePointer<Request>, in cache: borrowing WorkerCache) -> Bool {
        guard decision.stage >= .refusing, let response = cache[request].pointee.response?.takeUnretainedValue() else {
            return false
        }
        return refusesResponse(.length(UInt64(response.bodyRange(of: cache[request].pointee.part).count)), to: request)
    }

    @inline(__always)
    func refusesFile(_ request: UnsafeMutablePointer<Request>, in files: borrowing WorkerFiles) -> Bool {
        guard decision.stage >= .refusing, let lookup = files[request].pointee.lookup,
            files[request].pointee.part != .notModified
        else { return false }
        return refusesResponse(.length(UInt64(lookup.variants[files[request].pointee.variant].size)), to: request)
    }

    @inline(never)
    private func refuses(_ workClass: WorkClass) -> Bool {
        guard decision.heavyClasses.contains(workClass) else { return false }
        count(decision.isForTCPMemory ? .refusedForTCPMemory : .refusedForMemory)
        return true
    }
}

extension ExchangeEvent {
    static var shortOfMemory: ExchangeEvent { .respondedLocally(.overloaded(.memory)) }
}
