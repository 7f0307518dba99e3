import Posix

/// Body filters, which compress or cache response bodies on their way to the client. Only routes with one of these
/// features use a filter.
extension Worker where E: ~Copyable {
    /// Sets up compression and caching for a response body as the route requires, and updates `head` to what the client
    /// will get.
    @inline(never)
    mutating func beginPipe(
        by plan: UnsafePointer<RoutePlan>, _ head: inout ResponseHead, _ source: UnsafeRawBufferPointer,
        _ beginning: BodyDecodeResult?, _ request: UnsafeMutablePointer<Request>
    ) {
        let unchanged = head
        if let rules = plan.pointee.compression {
            beginCompression(by: rules.pointee, &head, source, beginning, request)
        }
        if let rules = plan.pointee.cache { beginFilling(by: rules.pointee, unchanged, source, request) }
    }

    /// Decides whether to compress the response. If so, sets up a compressor and updates the framing in `head`.
    private mutating func beginCompression(
        by rules: CompressionRules, _ head: inout ResponseHead, _ source: UnsafeRawBufferPointer,
        _ beginning: BodyDecodeResult?, _ request: UnsafeMutablePointer<Request>
    ) {
        let hasBody = head.traits.framing != .none
        let complete = hasBody && beginning?.isComplete == true ? beginning.map { UInt64($0.data.count) } : nil
        let length = head.contentLength ?? complete
        let effect = rules.effect(on: head, of: source, fields, length: length, for: request.pointee.coding)
        request.pointee.compression = effect
        guard case .compresses(let coding) = effect else { return }
        if hasBody {
            guard let pipe = pipes.take(coding, level: rules.level(of: coding), length: length) else {
                counters.pointee.uncompressed.increase()
                request.pointee.compression = .varies
                return
            }
            request.pointee.pipe = pipe
            head.traits.framing = .chunked
        }
        head.contentLength = nil
    }

    /// Runs the next part of the body through the filter. Returns the framed bytes to send, preceded by `head` if
    /// given, or nil if compression fails.
    @inline(never)
    mutating func pass(
        _ bytes: UnsafeMutableRawBufferPointer, _ progress: BodyDecodeResult, through pipe: UnsafeMutablePointer<BodyFilter>,
        behind head: UnsafeMutableRawBufferPointer?, _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeRawBufferPointer? {
        let data = UnsafeRawBufferPointer(rebasing: bytes[progress.data])
        let isChunked = request.pointee.replyFraming == .chunked
        guard pipe.pointee.encoder != nil else {
            keep(data, isComplete: progress.isComplete, request)
            request.pointee.logEntry?.pointee.bytes += UInt64(data.count)
            let body = InPlaceFraming.frame(bytes, progress, isChunked: isChunked)
            return head.map { Worker.prepend($0, to: body) } ?? body
        }
        // While the client is still sending, the request's timer is in use for the body and cannot schedule a flush, so
        // flush every part.
        let step: BodyCompressor.FlushMode = progress.isComplete ? .end : request.pointee.isBodyRead ? .goOn : .flush
        piece.begin(behind: head?.count ?? 0)
        guard encode(data, step, pipe, request) else { return nil }
        pipe.pointee.holdsBack = step == .goOn && (pipe.pointee.holdsBack || !data.isEmpty)
        let message = piece.framed(
            isChunked: isChunked, isComplete: progress.isComplete,
            trailer: UnsafeRawBufferPointer(rebasing: bytes[progress.trailer]))
        return head.map { Worker.prepend($0, to: message) } ?? message
    }

    private mutating func encode(
        _ data: UnsafeRawBufferPointer, _ step: BodyCompressor.FlushMode, _ pipe: UnsafeMutablePointer<BodyFilter>,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard let encoder = pipe.pointee.encoder, encoder.encode(data, step, into: &piece) else { return false }
        keep(piece.bytes, isComplete: step == .end, request)
        counters.pointee.compressedFrom.increase(by: UInt64(data.count))
        counters.pointee.compressedTo.increase(by: UInt64(piece.data.count))
        request.pointee.logEntry?.pointee.bytes += UInt64(piece.data.count)
        return true
    }

    /// Schedules a flush of the compressor for the next timer tick, so that the client gets the buffered data if the
    /// backend stalls.
    mutating func awaitPause(_ request: UnsafeMutablePointer<Request>, _ pipe: UnsafeMutablePointer<BodyFilter>) {
        if pipe.pointee.holdsBack, request.pointee.timer == .none { setTimer(.flush, request, .zero) }
    }

    mutating func flush(_ request: UnsafeMutablePointer<Request>) {
        guard let pipe = request.pointee.pipe, pipe.pointee.holdsBack else { return }
        // The client still has output to read, so postpone the flush.
        if engine.unsentBytes(request.pointee.client) > 0 { return setTimer(.flush, request, .zero) }
        pipe.pointee.holdsBack = false
        piece.begin(behind: 0)
        guard encode(.empty, .flush, pipe, request) else { return report(.upstreamLost(.possible), request) }
        let message = piece.framed(isChunked: request.pointee.replyFraming == .chunked, isComplete: false)
        if case .failed = send(message, to: request) { report(.clientLost, request) }
    }

    /// Finishes the filter for a body that was delimited by connection close. Returns false if the body is not
    /// compressed, in which case the caller still has to terminate it.
    mutating func endBody(of request: UnsafeMutablePointer<Request>, _ pipe: UnsafeMutablePointer<BodyFilter>) -> Bool {
        guard pipe.pointee.encoder != nil else {
            keep(.empty, isComplete: true, request)
            return false
        }
        piece.begin(behind: 0)
        guard encode(.empty, .end, pipe, request) else { return true }
        _ = send(piece.framed(isChunked: request.pointee.replyFraming == .chunked, isComplete: true), to: request)
        return true
    }
}
