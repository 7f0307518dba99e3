import Glibc
import HTTP
import Model
import Posix

/// Sending a file to a client, from memory or part by part from a disk thread.
extension Worker where E: ~Copyable {
    /// The maximum number of body bytes that are copied behind the head, so that both leave in one send.
    private static var bytesWithHead: Int { 96 << 10 }

    /// Sends the response that `findFile` has selected.
    @inline(never)
    mutating func sendFile(_ request: UnsafeMutablePointer<Request>) {
        _ = request.pointee.exchange.handle(.servedFromCache)
        let context = files[request]
        guard let variant = context.pointee.lookup?.variants[context.pointee.variant],
            let head = writeFileHead(of: variant, request)
        else { return handleEvent(.clientLost, request) }
        guard let content = variant.content, !context.pointee.unsentRange.isEmpty else {
            return continueFile(request, after: send(UnsafeRawBufferPointer(head), to: request))
        }
        if queuePinnedSend(of: content, id: variant.contentID, behind: UnsafeRawBufferPointer(head), request) { return }
        let first = content[context.pointee.unsentRange].prefix(min(Self.bytesWithHead, files.partBytes))
        continueFile(request, after: sendBody(UnsafeRawBufferPointer(rebasing: first), behind: head, request))
    }

    /// Writes the head for the client into `scratch.response`, with room for `bytesWithHead` behind it, and sets the
    /// range of the file to send. Returns nil if the route's added fields do not fit.
    private mutating func writeFileHead(of variant: FileLookup.Variant, _ request: UnsafeMutablePointer<Request>)
        -> UnsafeMutableRawBufferPointer?
    {
        let (context, traits) = (files[request], request.pointee.exchange.request)
        let buffer = UnsafeMutableRawBufferPointer(rebasing: scratch.response[LocalResponseWriter.headCapacity...])
        if case .range = context.pointee.part { decideVary(forRangeOf: variant, using: buffer, request) }
        guard
            var head = context.pointee.lookup?.writeHead(
                of: variant, context.pointee.part, isError: context.pointee.isError, fields, into: buffer)
        else { return nil }
        let (source, status) = (UnsafeRawBufferPointer(rebasing: buffer[..<head.byteCount]), head.traits.status)
        let range = if case .range(let range) = context.pointee.part { range } else { 0..<variant.size }
        if head.traits.mayHaveBody(requestMethod: traits.method) {
            head.traits.framing = .length(UInt64(range.count))
            context.pointee.unsentRange = range
        }
        head.contentLength = UInt64(range.count)
        if status != 206, let plan = request.pointee.plan, plan.pointee.features.contains(.compression) {
            // A 304 gets the `ETag` and `Vary` that the full response would have.
            if status == 304 { head.traits.status = 200 }
            if range.isEmpty { request.pointee.response.coding = nil }
            startBodyFilter(by: plan, &head, source, nil, request)
            head.traits.status = status
        }
        if status == 304 { describeNoContent(&head, source, request) }
        counters.pointee.countResponse(status: status)
        request.pointee.response.status = status
        let responseFraming = clients[request.pointee.client].pointee.session.forward(
            head.traits.framing, in: &request.pointee.exchange)
        request.pointee.response.framing = responseFraming.framing
        return writeResponseHead(head, of: source, in: .scratch, responseFraming, request)
    }

    /// A 206 is never compressed, but has the `Vary` that the full response would have (RFC 9110 section 15.3.7).
    private mutating func decideVary(
        forRangeOf variant: FileLookup.Variant, using buffer: UnsafeMutableRawBufferPointer,
        _ request: UnsafeMutablePointer<Request>
    ) {
        guard let plan = request.pointee.plan, plan.pointee.features.contains(.compression),
            var head = files[request].pointee.lookup?.writeHead(of: variant, .full, fields, into: buffer)
        else { return }
        head.contentLength = UInt64(variant.size)
        request.pointee.response.coding = nil
        startBodyFilter(by: plan, &head, UnsafeRawBufferPointer(rebasing: buffer[..<head.byteCount]), nil, request)
    }

    /// Removes from a 304 what describes the content that it does not have (RFC 9110 section 15.4.5).
    private func describeNoContent(
        _ head: inout ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) {
        head.contentLength = nil
        if case .compresses(let coding) = request.pointee.response.compression {
            request.pointee.response.compression = .validates(coding)
        }
        for index in 0..<head.fieldCount {
            let name = fields[index].name
            if source.equalsIgnoringCase(name, "content-type") || source.equalsIgnoringCase(name, "content-encoding") {
                fields.drop(index)
            }
        }
    }

    /// Sends the next bytes of the file, compressed if the route says so.
    ///
    /// - Parameter head: The result of `writeFileHead`, if it has not been sent yet.
    private mutating func sendBody(
        _ bytes: UnsafeRawBufferPointer, behind head: UnsafeMutableRawBufferPointer? = nil,
        _ request: UnsafeMutablePointer<Request>
    ) -> SendOutcome {
        let context = files[request]
        context.pointee.unsentRange.removeFirst(bytes.count)
        if let filter = request.pointee.response.filter {
            let progress = BodyDecodeResult(
                consumed: bytes.count, data: 0..<bytes.count, isComplete: context.pointee.unsentRange.isEmpty)
            // A filter that compresses only reads its input.
            let input = UnsafeMutableRawBufferPointer(mutating: bytes)
            guard let message = filterBody(input, progress, through: filter, behind: head, request) else {
                return .failed(code: ENOMEM)
            }
            return message.isEmpty ? .done : send(message, to: request)
        }
        request.pointee.logEntry?.pointee.bodyBytes += UInt64(bytes.count)
        guard let head, let start = head.baseAddress else { return send(bytes, to: request) }
        UnsafeMutableRawBufferPointer(start: start + head.count, count: bytes.count).copyMemory(from: bytes)
        return send(UnsafeRawBufferPointer(start: start, count: head.count + bytes.count), to: request)
    }

    /// Sends more of the file, until it ends or the worker has to wait for the client or the disk.
    mutating func continueFile(_ request: UnsafeMutablePointer<Request>, after outcome: SendOutcome = .done) {
        let context = files[request]
        var outcome = outcome
        while case .done = outcome, !context.pointee.unsentRange.isEmpty {
            let part = context.pointee.unsentRange.prefix(files.partBytes)
            guard let content = context.pointee.lookup?.variants[context.pointee.variant].content else {
                return readFilePart(part, request)
            }
            outcome = sendBody(UnsafeRawBufferPointer(rebasing: content[part]), request)
        }
        if case .failed = outcome { return handleEvent(.clientLost, request) }
        guard context.pointee.unsentRange.isEmpty else {
            files.countLongResponse(context)
            let client = clients[request.pointee.client]
            client.pointee.afterSend.insert(.resumeResponse)
            return armWriteTimer(request.pointee.client, client)
        }
        request.pointee.response.isEnded = true
        handleEvent(.responseEnd(isClean: false), request)
    }

    @inline(never)
    private mutating func readFilePart(_ range: Range<Int>, _ request: UnsafeMutablePointer<Request>) {
        let (context, store) = (files[request], files.store)
        files.countLongResponse(context)
        guard let file = context.pointee.openFiles[context.pointee.variant],
            startFileJob(for: request, in: file.root, { .part(store.read(range, of: file)) }) != nil
        else { return sendFilePart(nil, request) }
    }

    /// Continues the response with what a disk thread has read, or cuts it short if that is nil.
    mutating func sendFilePart(_ bytes: FileBytes?, _ request: UnsafeMutablePointer<Request>) {
        guard let bytes else { return handleEvent(.backendLost(.possiblyReceived), request) }
        let outcome = withExtendedLifetime(bytes) { sendBody(UnsafeRawBufferPointer(bytes.buffer), request) }
        continueFile(request, after: outcome)
    }
}
