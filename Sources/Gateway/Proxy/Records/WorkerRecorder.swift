import HTTP
import Model
import Posix
import Synchronization

/// Notes what one worker's requests are, and decides at their end who gets a `RequestRecord`: the access log,
/// `RecentRequests` and the `SpanExporter`.
struct WorkerRecorder: ~Copyable {
    /// The objects that outlive the worker and receive its records.
    struct Outputs: Sendable {
        let recent: RecentRequests
        let spans: SpanExporter
    }

    private let outputs: Outputs
    private var accessLog: WorkerAccessLogger
    /// The worker's own queues. The worker that serves other nodes' cache fetches has none.
    private let shard: RecentRequests.Shard?
    private let spans: SpanExporter.Inbox?
    private let followedUntil: UnsafeMutablePointer<Atomic<UInt64>>
    private var standardErrorThrottle = LogThrottle()
    private let texts: UnsafeMutableRawPointer
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: RequestRecord.maxEncodedBytes, alignment: 64)

    /// - Parameter capacity: The number of the worker's request slots.
    init(_ outputs: Outputs, accessLog: consuming WorkerAccessLogger, worker: Int, capacity: Int) {
        self.outputs = outputs
        self.accessLog = accessLog
        let servesClients = worker < outputs.recent.shards.count
        shard = servesClients ? outputs.recent.shards[worker] : nil
        spans = servesClients ? outputs.spans.inboxes[worker] : nil
        followedUntil = outputs.recent.followedUntil
        texts = .allocate(byteCount: capacity * RequestHistory.textCapacity, alignment: 64)
    }

    deinit {
        texts.deallocate()
        buffer.deallocate()
    }

    var hasUnfinishedLogEntries: Bool { accessLog.allocations.count > 0 }

    // MARK: - The start of a request

    @inline(__always)
    func startHistory(
        of request: UnsafeMutablePointer<Request>, _ parsed: ParsedRequest, _ table: UnsafePointer<WorkerRoutingTable>,
        scratch: UnsafeMutableRawBufferPointer, _ buffers: inout BufferPool
    ) {
        request.pointee.history.capture(
            parsed, idField: table.pointee.tracing.field, in: textBuffer(of: request.pointee.slot), scratch: scratch,
            &buffers)
        request.pointee.history.returnsID = table.pointee.tracing.returnsRequestID
    }

    @inline(__always)
    mutating func startLogEntry(
        of request: UnsafeMutablePointer<Request>, _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable
    ) {
        guard isLogged(request) else { return }
        let entry = accessLog.startEntry(parsed.head, of: parsed.bytes, fields, parsed.trace)
        request.pointee.logEntry = entry
        guard let plan = request.pointee.plan, !plan.pointee.features.isDisjoint(with: [.access, .hiddenQuery]) else {
            return
        }
        plan.pointee.redact(url: entry.pointee.text(entry.pointee.requestLine))
        plan.pointee.redact(url: entry.pointee.text(entry.pointee.referer))
    }

    /// Starts the history and the log entry of a request whose head could not be parsed.
    mutating func startMalformed(_ request: UnsafeMutablePointer<Request>, head: UnsafeRawBufferPointer) {
        if accessLog.isEnabled { request.pointee.logEntry = accessLog.startMalformedEntry(head) }
        request.pointee.history.captureMalformed(head, in: textBuffer(of: request.pointee.slot))
    }

    func noteConsumer(_ name: UnsafeRawBufferPointer, of request: UnsafeMutablePointer<Request>) {
        if let entry = request.pointee.logEntry { accessLog.recordConsumer(name, in: entry) }
    }

    /// The log gets the text too, because a request that only causes a warning leaves no record.
    @inline(never)
    mutating func noteStandardError(
        _ text: UnsafeRawBufferPointer, of request: UnsafeMutablePointer<Request>, _ buffers: inout BufferPool,
        at now: Instant
    ) {
        request.pointee.history.noteStandardError(text, &buffers)
        guard let suffix = standardErrorThrottle.next(at: now) else { return }
        let start = String(decoding: text.prefix(RequestHistory.maxStandardErrorBytes), as: UTF8.self)
        Log.warning("fastcgi: upstream \(request.pointee.attempts.upstreamName): \(printable(start))\(suffix)")
    }

    /// Completes the request's log entry, and creates it if the request head never completed.
    mutating func noteLocalResponse(to request: UnsafeMutablePointer<Request>) {
        guard isLogged(request) else { return }
        if request.pointee.logEntry == nil { request.pointee.logEntry = accessLog.startMalformedEntry(.empty) }
        request.pointee.logEntry?.pointee.isComplete = true
    }

    @inline(__always)
    private func isLogged(_ request: UnsafeMutablePointer<Request>) -> Bool {
        accessLog.isEnabled && !request.pointee.skipsAccessLog
    }

    /// The space in which the request in `slot` keeps the parts of its head that a record needs.
    @inline(__always)
    private func textBuffer(of slot: RequestSlot) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(
            start: texts + Int(slot.index) &* RequestHistory.textCapacity, count: RequestHistory.textCapacity)
    }

    // MARK: - The end of a request

    /// A subrequest never needs a record, because it is part of another request's.
    @inline(__always)
    func needsRecord(of request: UnsafeMutablePointer<Request>, at now: Instant) -> Bool {
        (request.pointee.response.status >= 400 || request.pointee.exchange.loggedFailure != nil
            || request.pointee.logEntry != nil || request.pointee.history.span.isRecorded
            || request.pointee.grpcStatus ?? .ok != .ok || hasFollowers(at: now)) && request.pointee.client != .none
    }

    /// Whether even a TCP connection that ends normally would be reported.
    func reportsAllConnections(at now: Instant) -> Bool { accessLog.isEnabled || hasFollowers(at: now) }

    @inline(never)
    mutating func record(
        _ request: UnsafeMutablePointer<Request>, on client: UnsafeMutablePointer<ClientConnection>, at now: Instant
    ) {
        let status = request.pointee.response.status
        var facts = RequestRecord.Facts(
            transport: .http(client.pointee.isStream ? .http2 : request.pointee.exchange.request.version),
            client: request.pointee.clientAddress,
            startedAt: request.pointee.startedAt == .zero ? now : request.pointee.startedAt, endedAt: now,
            status: status == 0 ? RequestRecord.clientGoneStatus : status,
            failure: request.pointee.exchange.loggedFailure,
            grpcStatus: request.pointee.grpcStatus, isSecure: client.pointee.isSecure,
            receivedBytes: request.pointee.receivedBytes, sentBytes: request.pointee.sentBytes)
        facts.cache =
            switch request.pointee.cacheStatus {
            case .none, .unsafe: nil
            case .hit: .hit
            case .miss: .miss
            case .stale: .expired
            case .pass: .bypass
            }
        var record = request.pointee.history.record(facts)
        if let plan = request.pointee.plan,
            plan != (request.pointee.planTable ?? request.pointee.table)?.pointee.unmatchedPlan
        {
            record.route = plan.pointee.label
        }
        record.upstream = request.pointee.upstreamLabel
        if let consumer = request.pointee.steps.authentication.consumer { record.consumer = consumer.pointee.name }
        if let entry = request.pointee.logEntry.take() { accessLog.finishEntry(entry, record) }
        submit(record, of: request.pointee.plan)
    }

    /// - Parameter request: The connection's request, or nil if it ends before it has an upstream.
    mutating func record(
        _ connection: TCPConnection, from client: IPAddress, _ reason: TunnelEndReason,
        _ request: UnsafeMutablePointer<Request>?, at now: Instant
    ) {
        let listener = connection.listener._withUnsafeGuaranteedRef { $0.name }
        let (received, sent) = (request?.pointee.receivedBytes ?? 0, request?.pointee.sentBytes ?? 0)
        if accessLog.isEnabled {
            let entry = TCPLogEntry(
                client: client, listener: listener, serverName: connection.serverName, reason: reason,
                duration: now - connection.startedAt, backend: request?.pointee.backend?.pointee.address,
                bytesReceived: received, bytesSent: sent)
            accessLog.write(entry, now: now)
        }
        let facts = RequestRecord.Facts(
            transport: .tcp(reason), client: client, startedAt: connection.startedAt, endedAt: now,
            status: reason.status, receivedBytes: received, sentBytes: sent)
        var record = request?.pointee.history.record(facts) ?? RequestRecord(facts)
        (record.route, record.host) = (listener, connection.serverName)
        record.upstream = request?.pointee.upstreamLabel ?? .empty
        submit(record)
    }

    /// Records an HTTP/2 stream that was reset before it became a request, as if it had got `failure`.
    mutating func recordStream(
        _ head: UnsafeRawBufferPointer, from client: IPAddress, failure: LocalResponse, at now: Instant
    ) {
        let record = RequestRecord(
            .init(
                transport: .http(.http2), client: client, startedAt: now, endedAt: now, status: failure.status,
                failure: failure))
        submit(record)
        if accessLog.isEnabled { accessLog.finishEntry(accessLog.startMalformedEntry(head), record) }
    }

    @inline(__always)
    private func hasFollowers(at now: Instant) -> Bool {
        now.nanoseconds < followedUntil.pointee.load(ordering: .relaxed)
    }

    private func submit(_ record: RequestRecord, of plan: UnsafePointer<RoutePlan>? = nil) {
        let isKept = record.hasFailed || hasFollowers(at: record.facts.endedAt) && shard?.isFollowed(record) == true
        guard isKept || record.facts.span.isRecorded else { return }
        plan?.pointee.redact(query: record.query)
        guard let bytes = record.encoded(into: buffer) else { return }
        if isKept { shard?.append(record, encodedAs: bytes) }
        if record.facts.span.isRecorded { spans?.append(bytes, spanCount: record.spanCount) }
    }
}

extension Request {
    fileprivate var upstreamLabel: UnsafeRawBufferPointer {
        guard let table, let upstream else { return .empty }
        return table.pointee.upstreamLabels[Int(upstream.pointee.index)]
    }
}
