import HTTP
import Posix

/// Suspending a request between two steps while it waits for something that takes longer than a turn, such as another
/// node's rate limit decision.
///
/// The parsed head is saved, and the request runs through the same steps again when it resumes. Steps that have already
/// decided are skipped.
extension Worker where E: ~Copyable {
    /// Marks the request as suspended and returns its handle. The holder of the handle must eventually resume it, for
    /// example with `WorkerPool.resume`.
    mutating func suspend(_ request: UnsafeMutablePointer<Request>) -> SuspendedRequest {
        lastSuspensionID += 1
        request.pointee.wait.ticket = Request.WaitState.notQueued
        request.pointee.wait.suspensionID = lastSuspensionID
        return SuspendedRequest(worker: index, request: request.pointee.slot, suspensionID: lastSuspensionID)
    }

    /// Copies the parsed head of a suspended request out of the worker's shared buffers, for the remaining steps.
    ///
    /// - Parameter rest: The body bytes that have arrived, which are put back into the engine.
    @inline(never)
    mutating func saveSuspendedHead(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        rest: UnsafeRawBufferPointer, _ trustedField: ClientAddressField?, _ trace: RequestTrace
    ) {
        request.pointee.errorFormat = .negotiate(inHead: bytes)
        let suspended = SuspendedHead(head: head, trace: trace, trustedField: trustedField)
        linesBuffer.storeBytes(of: suspended, as: SuspendedHead.self)
        var count = MemoryLayout<SuspendedHead>.stride
        for index in 0..<head.fieldCount {
            linesBuffer.storeBytes(of: fields[index], toByteOffset: count, as: HeaderField.self)
            count += MemoryLayout<HeaderField>.stride
        }
        var buffer = buffers.acquire(copying: UnsafeRawBufferPointer(rebasing: linesBuffer[..<count]))
        if head.normalizedPathLength > 0 {
            let path = UnsafeRawBufferPointer(rebasing: fields.normalizedPath[..<head.normalizedPathLength])
            buffers.append(path, to: &buffer)
        }
        buffers.append(UnsafeRawBufferPointer(rebasing: bytes[..<head.byteCount]), to: &buffer)
        request.pointee.replayBuffer = buffer
        if !request.pointee.isBodyRead { engine.unread(request.pointee.client, rest) }
    }

    /// Resumes a suspended request with the result that it was waiting for. Does nothing if the request has ended
    /// meanwhile.
    mutating func resume(_ suspended: SuspendedRequest, _ result: SuspensionResult) {
        let request = requests[suspended.request]
        guard request.pointee.wait.suspensionID == suspended.suspensionID, request.pointee.client != .none else {
            return
        }
        request.pointee.wait = Request.WaitState()
        switch result {
        case .rateLimit(let decision): request.pointee.limitDecision = decision
        case .credential(let verdict): request.pointee.credentialVerdict = verdict
        case .forwardAuth(let verdict): request.pointee.forwardAuthVerdict = verdict
        }
        var buffer = request.pointee.replayBuffer
        request.pointee.replayBuffer = .none
        defer { buffers.release(&buffer) }
        growHeadBuffer(for: Int(buffer.count))
        let saved = buffer.bytes
        let suspended = saved.load(as: SuspendedHead.self)
        var offset = MemoryLayout<SuspendedHead>.stride
        for index in 0..<suspended.head.fieldCount {
            fields[index] = saved.load(fromByteOffset: offset, as: HeaderField.self)
            offset += MemoryLayout<HeaderField>.stride
        }
        let path = UnsafeRawBufferPointer(rebasing: saved[offset..<offset + suspended.head.normalizedPathLength])
        if !path.isEmpty { fields.normalizedPath.copyMemory(from: path) }
        processRequest(
            suspended.head, request, UnsafeRawBufferPointer(rebasing: saved[(offset + path.count)...]),
            rest: UnsafeMutableRawBufferPointer(start: nil, count: 0), suspended.trustedField, suspended.trace,
            request.pointee.plan)
    }
}
