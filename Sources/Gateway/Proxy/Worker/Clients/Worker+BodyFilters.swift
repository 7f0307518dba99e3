import HTTP
import Posix

/// Body filters, which compress or cache response bodies on their way to the client. Only routes with one of these
/// features use a filter.
extension Worker where E: ~Copyable {
    /// Sets up compression and caching for a response body as the route requires, and updates `head` to what the client
    /// will get.
    @inline(never)
    mutating func startBodyFilter(
        by plan: UnsafePointer<RoutePlan>, _ head: inout ResponseHead, _ source: UnsafeRawBufferPointer,
        _ firstBodyPart: BodyDecodeResult?, _ request: UnsafeMutablePointer<Request>
    ) {
        let originalHead = head
        if let rules = plan.pointee.compression {
            startCompression(by: rules.pointee, &head, source, firstBodyPart, request)
        }
        if plan.pointee.cache != nil { startCacheFill(originalHead, source, request) }
    }

    /// Decides whether to compress the response. If so, sets up a compressor and updates the framing in `head`.
    mutating func startCompression(
        by rules: CompiledCompressionPolicy, _ head: inout ResponseHead, _ source: UnsafeRawBufferPointer,
        _ firstBodyPart: BodyDecodeResult?, _ request: UnsafeMutablePointer<Request>
    ) {
        if head.traits.status == 304 {
            if request.pointee.response.compression == .none { request.pointee.response.compression = .varies }
            return
        }
        let hasBody = head.traits.framing != .none
        let completeLength =
            hasBody && firstBodyPart?.isComplete == true ? firstBodyPart.map { UInt64($0.data.count) } : nil
        let length = head.contentLength ?? completeLength
        let effect = rules.effect(
            on: head, of: source, fields, length: length, for: request.pointee.response.coding,
            request.pointee.variables, using: scratch.lines)
        request.pointee.response.compression = effect
        guard case .compresses(let coding) = effect else { return }
        if hasBody {
            guard bodyFilters.compressorsInUse < overload.maxCompressors(at: now),
                let filter = bodyFilters.acquire(coding, level: rules.level(of: coding), length: length)
            else {
                counters.pointee.compressionsSkipped.increase()
                request.pointee.response.compression = .varies
                return
            }
            request.pointee.response.filter = filter
            head.traits.framing = .chunked
        }
        head.contentLength = nil
    }

    /// Runs the next part of a response body through the filter that compresses or caches it. Returns the framed bytes
    /// to send, preceded by `head` if given, or nil if compression fails.
    @inline(never)
    mutating func filterBody(
        _ bytes: UnsafeMutableRawBufferPointer, _ progress: BodyDecodeResult,
        through filter: UnsafeMutablePointer<BodyFilter>,
        behind head: UnsafeMutableRawBufferPointer?, _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeRawBufferPointer? {
        let data = UnsafeRawBufferPointer(rebasing: bytes[progress.data])
        let isChunked = request.pointee.response.framing == .chunked
        guard filter.pointee.encoder != nil else {
            cache.appendToFill(of: request, data, isComplete: progress.isComplete, at: now)
            request.pointee.logEntry?.pointee.bodyBytes += UInt64(data.count)
            let body = InPlaceChunkFraming.frame(bytes, progress, isChunked: isChunked)
            return head.map { ResponseHeadBuffer.prepend($0, to: body) } ?? body
        }
        // While the client is still uploading, the request's only timer is in use for the request body and cannot
        // schedule a compressor flush. Flush after every part of the response instead.
        let step: BodyCompressor.FlushMode =
            progress.isComplete ? .finish : request.pointee.exchange.requestEnded ? .process : .flush
        filterOutput.reset(headroom: head?.count ?? 0)
        guard compress(data, step, filter, request) else { return nil }
        filter.pointee.hasUnflushedData = step == .process && (filter.pointee.hasUnflushedData || !data.isEmpty)
        let message = filterOutput.framed(
            isChunked: isChunked, isComplete: progress.isComplete,
            trailer: UnsafeRawBufferPointer(rebasing: bytes[progress.trailer]))
        return head.map { ResponseHeadBuffer.prepend($0, to: message) } ?? message
    }

    mutating func compress(
        _ data: UnsafeRawBufferPointer, _ step: BodyCompressor.FlushMode, _ filter: UnsafeMutablePointer<BodyFilter>,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard let encoder = filter.pointee.encoder, encoder.encode(data, step, into: &filterOutput) else {
            return false
        }
        cache.appendToFill(of: request, filterOutput.bytes, isComplete: step == .finish, at: now)
        counters.pointee.compressionInputBytes.increase(by: UInt64(data.count))
        counters.pointee.compressionOutputBytes.increase(by: UInt64(filterOutput.data.count))
        request.pointee.logEntry?.pointee.bodyBytes += UInt64(filterOutput.data.count)
        return true
    }

    /// Schedules a flush of the compressor for the next timer tick, so that the client gets the buffered data if the
    /// backend stalls.
    mutating func armFlushTimer(_ request: UnsafeMutablePointer<Request>, _ filter: UnsafeMutablePointer<BodyFilter>) {
        if filter.pointee.hasUnflushedData, request.pointee.timer == .none { setTimer(.flush, request, .zero) }
    }

    mutating func flushBodyFilter(_ request: UnsafeMutablePointer<Request>) {
        guard let filter = request.pointee.response.filter, filter.pointee.hasUnflushedData else { return }
        // The client still has output to read, so postpone flushing the compressor.
        if engine.unsentBytes(request.pointee.client) > 0 { return setTimer(.flush, request, .zero) }
        filter.pointee.hasUnflushedData = false
        filterOutput.reset(headroom: 0)
        guard compress(.empty, .flush, filter, request) else {
            return handleEvent(.backendLost(.possiblyReceived), request)
        }
        let message = filterOutput.framed(isChunked: request.pointee.response.framing == .chunked, isComplete: false)
        if case .failed = send(message, to: request) { handleEvent(.clientLost, request) }
    }

    /// Finishes compressing or caching a response body that the backend ended by closing its connection. Returns false
    /// if the body is not compressed, in which case the caller still has to terminate it.
    mutating func finishFilteredBody(
        of request: UnsafeMutablePointer<Request>, _ filter: UnsafeMutablePointer<BodyFilter>
    ) -> Bool {
        cache.abandonFillIfCutShort(request, at: now)
        guard filter.pointee.encoder != nil else {
            cache.appendToFill(of: request, .empty, isComplete: true, at: now)
            return false
        }
        filterOutput.reset(headroom: 0)
        guard compress(.empty, .finish, filter, request) else { return true }
        _ = send(
            filterOutput.framed(isChunked: request.pointee.response.framing == .chunked, isComplete: true), to: request)
        return true
    }
}
