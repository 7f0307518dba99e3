import HTTP
import Model
import Posix

/// Identifies a request by its index in the worker's request slab.
package struct RequestSlot: SlabIndex {
    package let index: UInt32

    @inline(__always)
    package init(_ index: UInt32) { self.index = index }

    package static let none = RequestSlot(.max)
}

/// The state of an in-flight request or subrequest: its route, its buffered bytes, its backend attempts and the progress
/// of its response.
struct Request {
    /// The kind of timeout that is currently armed on a request.
    enum Timer {
        case none, requestBody, smallBody, backoff, queue, hedge, flush, cacheLock, tunnel, disk, fileJob, slowClient
    }

    /// Who else may use the request's backend connection.
    enum ConnectionSharing {
        case shared
        /// Later requests on the same client connection may.
        case sameClient
        case never
    }

    /// The progress of reading the request body from the client.
    struct Body {
        var decoder = BodyDecoder(.none)
        var rateCheck: UploadRateCheck = UploadRateCheck()
        /// The decoded length of the body so far. It is only counted for chunked bodies.
        var decodedBytes: UInt64 = 0
        /// The number of request body bytes received since the body timeout was armed, to enforce a minimum rate. For a
        /// duplex stream, response bytes count too.
        var bytesSinceCheck = 0
        /// The body of a buffered request. A small one moves into `replayBuffer` once it is complete.
        var buffer: UnsafeMutablePointer<BodyBuffer>?
        /// The time at which a buffered request was complete, and so began to wait for a backend.
        var bufferedAt = Instant.zero
    }

    /// The progress of sending the response to the client.
    struct Response {
        /// The format of error responses to this client. If nil, it is negotiated from the `Accept` fields of the
        /// request head in `replayBuffer`.
        var errorFormat: LocalResponseFormat?
        /// The content coding that is negotiated with the client, used if the response turns out to be compressible.
        var coding: ContentCoding?
        /// The status code of the final response, or 0 before there is one.
        var status: UInt16 = 0
        /// The `grpc-status` that the backend has sent.
        var grpcStatus: GRPCStatus?
        var framing = BodyFraming.none
        /// Whether the end of the response has been handed to the I/O engine for sending. This is never true before
        /// `status` is set.
        var isEnded = false
        /// Whether the backend of a buffered response has had to wait for the client.
        var isThrottled = false
        var compression = ResponseCompressionDecision.none
        /// The filter that compresses or caches the body. Most responses have none.
        var filter: UnsafeMutablePointer<BodyFilter>?
        var buffering = ResponseBuffering.off
        /// The part of a buffered response that the client is not ready for.
        var buffer: UnsafeMutablePointer<BodyBuffer>?
    }

    var slot = RequestSlot.none
    /// The client connection or stream on which the request arrived. It is `.none` for a subrequest, and once the
    /// request has ended.
    var client: ConnectionSlot
    /// The purpose of a request that the gateway makes itself, or nil for a client's request.
    var subrequest: UnsafeMutablePointer<Subrequest>?
    var exchange: Exchange
    var timer = Timer.none

    /// The client's IP address: that of the socket's peer or, behind a trusted proxy, the forwarded address.
    var clientAddress: IPAddress
    /// Whether the client used HTTPS, either to the gateway or to a trusted proxy in front of it.
    var isHTTPS: Bool = false
    /// Whether this request counts against the connection limit of `clientAddress`.
    var isAddressCounted = false
    /// Whether the request is a gRPC call, in which either side may send at any time.
    var isGRPC = false
    /// Whether the request is to be mirrored once its body is complete.
    var isMirrorPending = false
    var sharing = ConnectionSharing.shared
    var cacheStatus = CacheLookupStatus.none
    var startedAt = Instant.zero
    /// The time at which the request's total timeout expires.
    var deadline = Instant.distantFuture
    var logEntry: UnsafeMutablePointer<AccessLogEntry>?
    var receivedBytes: UInt64 = 0
    var sentBytes: UInt64 = 0

    /// The index of `plan` in the table that matched the request, or -1 if no route matched.
    var planIndex: Int32 = -1
    /// The compiled policies of the matched route, or nil if no route matched. The memory is owned by `planTable` if
    /// that is set, and otherwise by `table`.
    var plan: UnsafePointer<RoutePlan>?
    /// The routing table that originally matched the request. It is only set once the request has moved to a newer
    /// table.
    var planTable: UnsafeMutablePointer<WorkerRoutingTable>?
    /// The request as it is sent to backends, retained while a retry is possible. For a local response, this buffer
    /// holds extra response header lines instead, and for a suspended request its parsed head.
    var replayBuffer = PooledBuffer.none

    var steps = StepState()
    var body = Body()
    var attempts = Attempts()
    var response = Response()
    var history = RequestHistory()

    init(_ exchange: Exchange, of clientAddress: IPAddress, on client: ConnectionSlot) {
        self.exchange = exchange
        self.clientAddress = clientAddress
        self.client = client
    }

    /// A description of the first invariant that the request violates, or nil. Debug builds and tests assert on this
    /// before each exchange event.
    var violatedInvariant: StaticString? {
        if client == .none, !isSubrequest { return "the request has ended" }
        if table == nil, plan != nil || attempts.upstreamIndex >= 0 { return "routed without a table" }
        if let table, attempts.upstreamIndex >= table.pointee.targets.count { return "upstream index out of range" }
        if let upstream, attempts.current.backendIndex >= upstream.pointee.backends.count { return "bad backend index" }
        if steps.authentication.token != nil, steps.authentication.consumer == nil { return "token without a consumer" }
        if attempts.hedged.connection != .none, response.status != 0 || attempts.hedged.connection == backendConnection
        {
            return "stale hedge attempt"
        }
        if response.status == 0, response.isEnded || response.filter != nil { return "response body before its head" }
        return nil
    }

    @inline(__always)
    var isSubrequest: Bool { subrequest != nil }

    @inline(__always)
    var isForwardAuth: Bool {
        if case .forwardAuth = subrequest?.pointee.purpose { true } else { false }
    }

    @inline(__always)
    var isMirror: Bool {
        if case .mirror = subrequest?.pointee.purpose { true } else { false }
    }

    @inline(__always)
    var skipsAccessLog: Bool { plan?.pointee.features.contains(.skipsAccessLog) == true }

    /// Whether either side may send at any time, as in a gRPC call or once a backend responds during the upload.
    @inline(__always)
    var isDuplex: Bool { isGRPC || response.status != 0 }

    @inline(__always)
    var isTCP: Bool { exchange.isTCP }

    /// Whether this is a subrequest that fetches a response from a node's cache, which is the only kind that has no
    /// upstream.
    @inline(__always)
    var isPeerFetch: Bool { isSubrequest && attempts.upstreamIndex < 0 }

    /// Whether the request could be sent again if a pooled connection turned out to be lost.
    @inline(__always)
    var isRetryable: Bool { exchange.request.method.isIdempotent && exchange.requestEnded }

    /// All gRPC calls are POSTs, so with many backends, most of them would otherwise pay for a handshake.
    @inline(__always)
    var acceptsIdleHTTP2Connection: Bool { isGRPC || isRetryable }

    /// Whether any other backend would reject the request, because it lacks the state of the client's sign-in.
    var dependsOnConnection: Bool { sharing == .sameClient && exchange.request.connectionAuth != .kerberos }

    /// Whether a response with this status may continue an NTLM handshake, which fails if either connection closes.
    @inline(__always)
    func isNTLMChallenge(status: UInt16) -> Bool {
        exchange.request.connectionAuth == .ntlm && (status == 401 || status == 407)
    }

    /// The result of a finished gRPC call as its client sees it, or nil for any other request.
    @inline(__always)
    var grpcStatus: GRPCStatus? {
        guard isGRPC else { return nil }
        if let failure = exchange.failure { return GRPCStatus(failure) }
        return response.grpcStatus ?? GRPCStatus(httpStatus: response.status)
    }

    /// The receive limit for the request body: as large as possible, while any pipelined bytes after the body still fit
    /// into the engine's unread buffer.
    var bodyReceiveLimit: Int {
        guard let remaining = body.decoder.remaining else { return ReceiveBufferLayout.unreadCapacity }
        return Int(min(remaining, UInt64(ReceiveBufferLayout.capacity - ReceiveBufferLayout.headCapacity)))
            + ReceiveBufferLayout.headCapacity
    }

    func fitsInReplayBuffer(_ count: Int, capacity: Int = BufferPool.smallCapacity) -> Bool {
        replayBuffer.base != nil && count + InPlaceChunkFraming.maximumGrowth <= capacity - Int(replayBuffer.count)
    }

    var canUseHTTP1: Bool { backend?.pointee.version == .auto && !isGRPC }

    var errorFormat: LocalResponseFormat { response.errorFormat ?? .negotiate(inHead: replayBuffer.bytes) }

    /// The request's values for the variables in the route's templates, or nil if the route does not need them.
    var variables: RequestVariables? {
        if steps.variablesBuffer.base == nil { return nil }
        var result = RequestVariables(steps.variablesBuffer.bytes)
        if let consumer = steps.authentication.consumer { result.consumer = consumer.pointee.name }
        return result
    }

    /// The routing table that the request uses, or nil if its head could not be parsed.
    @inline(__always)
    var table: UnsafeMutablePointer<WorkerRoutingTable>? { attempts.table }

    @inline(__always)
    var upstream: UnsafePointer<CompiledUpstream>? { attempts.upstream }

    @inline(__always)
    var backend: UnsafePointer<CompiledBackend>? { attempts.backend }

    @inline(__always)
    var backendConnection: ConnectionSlot { attempts.current.connection }

    @inline(__always)
    var attemptOwner: AttemptRequestInfo {
        AttemptRequestInfo(
            slot: slot, clientAddress: clientAddress, startedAt: max(startedAt, body.bufferedAt),
            isReplayable: replayBuffer.base != nil || isTCP,
            isRetried: exchange.isRetried, mayQueue: !isMirror)
    }
}

extension Request {
    /// The time for which the client may be silent in the request body, or nil if the minimum rate applies instead.
    var uploadIdleTimeout: Nanoseconds? {
        upstream?.pointee.timeouts.upload ?? (isDuplex ? upstream?.pointee.timeouts.idle : nil)
    }

    /// The Set-Cookie line for a sticky session if the request went to another backend than its cookie names, or empty.
    @inline(__always)
    var stickyCookieField: UnsafeRawBufferPointer {
        let backend = attempts.current.backendIndex
        guard backend != attempts.stickyBackend, backend >= 0, let sticky = upstream?.pointee.sticky else {
            return .empty
        }
        return sticky.setCookieLine(backend, isHTTPS: isHTTPS)
    }

    /// Frees what the request holds when its worker stops.
    func deallocateBuffers() {
        replayBuffer.base?.deallocate()
        steps.variablesBuffer.base?.deallocate()
        steps.authentication.responseLines.base?.deallocate()
        steps.authentication.token?.release()
        logEntry?.deallocate()
        history.deallocate()
    }
}
