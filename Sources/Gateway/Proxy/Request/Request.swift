import HTTP
import Posix

/// Identifies a request by its index in the worker's request slab.
package struct RequestSlot: SlabIndex {
    package let index: UInt32

    @inline(__always)
    package init(_ index: UInt32) { self.index = index }

    package static let none = RequestSlot(.max)
}

/// The state of an in-flight request: its route, its buffered bytes, its backend attempts and the progress of its
/// response.
struct Request {
    /// The kind of timeout that is currently armed on a request.
    enum Timer {
        case none, requestBody, backoff, queue, hedge, flush, cacheLock, tunnel
    }

    /// Whether the next attempt is charged to the upstream's retry budget.
    enum RetryCost {
        /// The retry is free, because no backend can have seen the request.
        case none
        case due, paid
    }

    /// The state of a request that is queued for upstream capacity or a reachable backend, or that is suspended.
    struct WaitState {
        /// The ticket of a request that is not in the queue, because it is suspended or probes a backend without having
        /// waited.
        static let notQueued = UInt64.max

        /// The request's ticket in the upstream's `RequestQueue`. It is 0 if the request is neither waiting nor probing
        /// a backend on behalf of queued requests.
        var ticket: UInt64 = 0
        /// Whether the request was woken from the queue, and may therefore go ahead of those still queued.
        var isWoken = false
        /// Whether the current attempt is an outage probe, which shows the queued requests whether a backend has
        /// recovered.
        var isProbing = false
        var isForCapacity = false
        var isForBackend = false
        var deadline = Instant.zero
        /// The ID of the current suspension (see `SuspendedRequest`), or 0 if the request is not suspended.
        var suspensionID: UInt64 = 0
    }

    var slot = RequestSlot.none
    /// The client connection or stream on which the request arrived, or `.none` once the request has ended.
    var client: ConnectionSlot
    var timer = Timer.none
    var exchange: Exchange

    // MARK: - Client and timing

    /// The client's IP address: that of the socket's peer or, behind a trusted proxy, the forwarded address.
    var clientAddress: IPAddress
    /// Whether this request counts against the connection limit of `clientAddress`.
    var isAddressCounted = false
    var startedAt = Instant.zero
    /// The time at which the request's total timeout expires.
    var deadline = Instant.distantFuture
    var logEntry: UnsafeMutablePointer<AccessLogEntry>?

    // MARK: - Route and policies

    /// The routing table that the request uses. Nil if its head could not be parsed, in which case it has no `plan` or
    /// `upstreamIndex` either.
    var table: UnsafeMutablePointer<WorkerRoutingTable>?
    /// The plan of the matched route, or nil if no route matched. It is owned by `planTable` if that is set, and
    /// otherwise by `table`.
    var plan: UnsafePointer<RoutePlan>?
    /// The routing table that originally matched the request. It is only set once the request has moved to a newer
    /// table.
    var planTable: UnsafeMutablePointer<WorkerRoutingTable>?
    /// The encoded `RequestVariables` that the route's templates use.
    var variablesBuffer = PooledBuffer.none
    /// The authenticated consumer, if the route requires one. It is owned by `token` or by the table that routed the
    /// request.
    var consumer: UnsafePointer<CompiledConsumer>?
    /// The verified token that owns `consumer`, if any. It is retained until the request ends.
    var token: Unmanaged<VerifiedToken>?
    /// The result of the credential check for which the request was suspended.
    var credentialVerdict = CredentialVerdict.unknown
    var forwardAuthVerdict = ForwardAuthVerdict.unknown
    /// The number of the route's token issuers for which a key refresh has already been tried or is unnecessary.
    var issuersChecked: UInt8 = 0
    /// The index of the token issuer whose keys the request is waiting for.
    var pendingIssuer: UInt8?
    /// Whether the keys of one of the route's token issuers could not be fetched.
    var hasIssuerFailed = false
    var limitsPassed: UInt8 = 0
    /// The decision of the next rate limit, if the request was suspended to wait for it.
    var limitDecision = RateLimitDecision.unknown
    /// The key under which a concurrency limit counts this request until it ends, or 0 for none.
    var concurrencyKey: UInt64 = 0
    /// Whether the request is a gRPC call, in which either side may send at any time.
    var isGRPC = false
    /// Whether the request is to be mirrored once its body is complete.
    var isMirrorPending = false
    /// The content coding that is negotiated with the client, used if the response turns out to be compressible.
    var coding: ContentCoding?
    var cacheStatus = CacheLookupStatus.none
    /// The index of the request's upstream in the `targets` of `table`, or -1 for none.
    var upstreamIndex: Int32 = -1

    // MARK: - Request bytes

    /// The request as it is sent to backends, retained while a retry is possible. For a local response, this buffer
    /// holds extra response header lines instead.
    var replayBuffer = PooledBuffer.none
    var body = BodyDecoder(.none)
    /// Whether the entire request body has been consumed from the engine.
    var isBodyRead = true
    /// Whether the backend has sent 100 Continue, or the client has started to send the body without waiting for that.
    var isBodyExpected = false
    /// The decoded length of the request body so far. It is only counted for chunked bodies.
    var bodyBytes: UInt64 = 0
    /// The number of request body bytes since the body timer was armed. For a gRPC call, response bytes count too.
    var bodyBytesSinceCheck = 0
    var receivedBytes: UInt64 = 0
    var sentBytes: UInt64 = 0

    // MARK: - Backend attempts

    var attempt = BackendAttempt()
    /// The hedged attempt at a second backend. It exists only before `status` is set, and never shares a connection
    /// with `attempt`.
    var hedgeAttempt = BackendAttempt()
    var hedge = HedgeStateMachine()
    var attempts = 0
    var tried = TriedBackends()
    /// The index of the backend that the sticky session cookie names, or -1 for none.
    var stickyBackend: Int32 = -1
    var retryCost = RetryCost.none
    /// Whether the next attempt must open a new connection, because a pooled one turned out to be dead.
    var needsFreshConnection = false
    var wait = WaitState()

    // MARK: - Response

    /// The format of error responses to this client. If nil, it is derived from the head in `replayBuffer`.
    var errorFormat: LocalResponseFormat?
    /// The status code of the final response, or 0 before there is one.
    var status: UInt16 = 0
    var responseFraming = BodyFraming.none
    /// Whether the end of the response has been handed to the engine. This is never true before `status` is set.
    var isResponseEnded = false
    var compression = CompressionEffect.none
    /// The filter that compresses or caches the response body. Most responses have none.
    var bodyFilter: UnsafeMutablePointer<BodyFilter>?

    init(_ exchange: Exchange, of clientAddress: IPAddress, on client: ConnectionSlot) {
        self.exchange = exchange
        self.clientAddress = clientAddress
        self.client = client
    }

    /// A description of the first invariant that the request violates, or nil. Debug builds and tests assert on this
    /// before each exchange event.
    var violatedInvariant: StaticString? {
        if client == .none { return "the request has ended" }
        if table == nil, plan != nil || upstreamIndex >= 0 { return "routed without a table" }
        if let table, upstreamIndex >= table.pointee.targets.count { return "upstream index out of range" }
        if let upstream, attempt.backendIndex >= upstream.pointee.backends.count { return "bad backend index" }
        if token != nil, consumer == nil { return "token without a consumer" }
        if hedgeAttempt.connection != .none, status != 0 || hedgeAttempt.connection == attempt.connection {
            return "stale hedge attempt"
        }
        if status == 0, isResponseEnded || bodyFilter != nil { return "response body before its head" }
        return nil
    }

    /// Whether the client is withholding the body until the backend sends 100 Continue (RFC 9110 section 10.1.1). The
    /// backend's timeout applies during that time.
    @inline(__always)
    var awaitsContinue: Bool { !isBodyRead && !isBodyExpected && exchange.request.expectsContinue }

    /// The values that templates can refer to, or nil if the route did not record any.
    var variables: RequestVariables? {
        if variablesBuffer.base == nil { return nil }
        var result = RequestVariables(variablesBuffer.bytes)
        if let consumer { result.consumer = consumer.pointee.name }
        return result
    }

    @inline(__always)
    var upstream: UnsafePointer<UpstreamTable>? {
        guard let table, upstreamIndex >= 0 else { return nil }
        return table.pointee.targets.baseAddress! + Int(upstreamIndex)
    }

    /// The backend of the current attempt, or nil if no attempt is in progress.
    @inline(__always)
    var backend: UnsafePointer<BackendSlot>? {
        guard let upstream, attempt.backendIndex >= 0 else { return nil }
        return upstream.pointee.backends.baseAddress! + Int(attempt.backendIndex)
    }
}
