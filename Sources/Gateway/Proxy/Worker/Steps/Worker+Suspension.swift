import HTTP
import Model
import Posix

/// Suspending a request between two of its route's policy steps while it waits for something outside the event loop,
/// such as another node's rate limit decision.
///
/// The parsed head is saved, and the request runs through the same steps again when it resumes. Steps that have already
/// decided are skipped.
extension Worker where E: ~Copyable {
    /// Returns a new handle for suspending the request. The suspension starts once a policy step returns the handle in
    /// `StepResult.suspend`. The code that gets the handle must later resume the request, for example with
    /// `WorkerPool.resume`.
    @inline(__always)
    mutating func makeSuspension(of request: UnsafeMutablePointer<Request>) -> SuspendedRequestHandle {
        lastSuspensionID += 1
        return SuspendedRequestHandle(worker: index, request: request.pointee.slot, suspensionID: lastSuspensionID)
    }

    /// Suspends a request. Its parsed head is copied out of the worker's shared buffers into its `replayBuffer`: the
    /// `ParsedRequest`, then the fields, the normalized path and the raw head.
    ///
    /// - Parameter rest: The body bytes that have arrived, which are put back into the I/O engine.
    @inline(never)
    mutating func suspend(
        _ request: UnsafeMutablePointer<Request>, as suspension: SuspendedRequestHandle, _ parsed: ParsedRequest,
        rest: UnsafeRawBufferPointer
    ) {
        let head = parsed.head
        request.pointee.steps.suspensionID = suspension.suspensionID
        request.pointee.response.errorFormat = .negotiate(inHead: parsed.bytes)
        scratch.lines.storeBytes(of: parsed, as: ParsedRequest.self)
        var count = MemoryLayout<ParsedRequest>.stride
        for index in 0..<head.fieldCount {
            scratch.lines.storeBytes(of: fields[index], toByteOffset: count, as: HeaderField.self)
            count += MemoryLayout<HeaderField>.stride
        }
        var buffer = buffers.acquire(copying: UnsafeRawBufferPointer(rebasing: scratch.lines[..<count]))
        if head.normalizedPathLength > 0 {
            let path = UnsafeRawBufferPointer(rebasing: fields.normalizedPath[..<head.normalizedPathLength])
            buffers.append(path, to: &buffer)
        }
        buffers.append(UnsafeRawBufferPointer(rebasing: parsed.bytes[..<head.byteCount]), to: &buffer)
        request.pointee.replayBuffer = buffer
        if !request.pointee.exchange.requestEnded { engine.unread(request.pointee.client, rest) }
    }

    /// Returns the request that a handle refers to, or nil if it has been resumed or has ended.
    func request(waitingAs suspension: SuspendedRequestHandle) -> UnsafeMutablePointer<Request>? {
        guard requests.isLive(suspension.request) else { return nil }
        let request = requests[suspension.request]
        return request.pointee.steps.suspensionID == suspension.suspensionID ? request : nil
    }

    /// Resumes a suspended request with the result that it was waiting for. Does nothing if the request has ended
    /// meanwhile.
    mutating func resume(_ suspension: SuspendedRequestHandle, _ result: RequestResumeValue) {
        guard let request = request(waitingAs: suspension) else { return }
        request.pointee.steps.suspensionID = 0
        switch result {
        case .rateLimit(let decision): request.pointee.steps.rateLimits.record(decision)
        case .credential(let verdict): request.pointee.steps.authentication.record(verdict)
        case .forwardAuth(let verdict): request.pointee.steps.authentication.forwardAuthVerdict = verdict
        case .signIn(let response): record(response, for: request)
        case .cacheFill, .fileLookup: break
        }
        var buffer = request.pointee.replayBuffer
        request.pointee.replayBuffer = .none
        defer { buffers.release(&buffer) }
        scratch.growHead(for: Int(buffer.count))
        let saved = buffer.bytes
        var parsed = saved.load(as: ParsedRequest.self)
        var offset = MemoryLayout<ParsedRequest>.stride
        for index in 0..<parsed.head.fieldCount {
            fields[index] = saved.load(fromByteOffset: offset, as: HeaderField.self)
            offset += MemoryLayout<HeaderField>.stride
        }
        let path = UnsafeRawBufferPointer(rebasing: saved[offset..<offset + parsed.head.normalizedPathLength])
        if !path.isEmpty { fields.normalizedPath.copyMemory(from: path) }
        parsed.bytes = UnsafeRawBufferPointer(rebasing: saved[(offset + path.count)...])
        processRequest(parsed, request, request.pointee.plan, rest: UnsafeMutableRawBufferPointer(start: nil, count: 0))
    }
}
