import Posix

/// Suspending a request between two steps while it waits for something that takes longer than a turn, such as another
/// node's rate limit decision.
///
/// The parsed head is saved, and the request runs through the same steps again when it resumes. Steps that have already
/// decided are skipped.
extension Worker where E: ~Copyable {
    /// Marks the request as suspended and returns its handle. The holder of the handle must eventually resume it, for
    /// example with `WorkerPool.resume`.
    mutating func beginPause(_ request: UnsafeMutablePointer<Request>) -> SuspendedRequest {
        pauses += 1
        request.pointee.wait.ticket = Request.WaitState.unplaced
        request.pointee.wait.pause = pauses
        return SuspendedRequest(worker: index, request: request.pointee.slot, number: pauses)
    }

    /// Copies the parsed head of a suspended request out of the worker's shared buffers, for the remaining steps.
    ///
    /// - Parameter rest: The body bytes that have arrived, which are put back into the engine.
    @inline(never)
    mutating func pause(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        rest: UnsafeRawBufferPointer, _ trustedField: ClientAddressField?, _ trace: RequestTrace
    ) {
        request.pointee.answerForm = .accepted(inHead: bytes)
        let paused = SuspendedHead(head: head, trace: trace, trustedField: trustedField)
        linesBuffer.storeBytes(of: paused, as: SuspendedHead.self)
        var count = MemoryLayout<SuspendedHead>.stride
        for index in 0..<head.fieldCount {
            linesBuffer.storeBytes(of: fields[index], toByteOffset: count, as: HeaderField.self)
            count += MemoryLayout<HeaderField>.stride
        }
        var held = keptRequests.hold(copyOf: UnsafeRawBufferPointer(rebasing: linesBuffer[..<count]))
        if head.normalPathBytes > 0 {
            let path = UnsafeRawBufferPointer(rebasing: fields.normalPath[..<head.normalPathBytes])
            keptRequests.append(path, to: &held)
        }
        keptRequests.append(UnsafeRawBufferPointer(rebasing: bytes[..<head.byteCount]), to: &held)
        request.pointee.kept = held
        if !request.pointee.isBodyRead { engine.unread(request.pointee.client, rest) }
    }

    /// Resumes a suspended request with the result that it was waiting for. Does nothing if the request has ended
    /// meanwhile.
    mutating func proceed(_ paused: SuspendedRequest, _ end: SuspensionResult) {
        let request = requests[paused.request]
        guard request.pointee.wait.pause == paused.number, request.pointee.client != .none else { return }
        request.pointee.wait = Request.WaitState()
        switch end {
        case .limit(let decision): request.pointee.limitDecision = decision
        case .credential(let verdict): request.pointee.credentialVerdict = verdict
        case .forward(let verdict): request.pointee.forwardVerdict = verdict
        }
        var held = request.pointee.kept
        request.pointee.kept = .none
        defer { keptRequests.giveBack(&held) }
        growHeadBuffer(for: Int(held.count))
        let all = held.bytes
        let paused = all.load(as: SuspendedHead.self)
        var offset = MemoryLayout<SuspendedHead>.stride
        for index in 0..<paused.head.fieldCount {
            fields[index] = all.load(fromByteOffset: offset, as: HeaderField.self)
            offset += MemoryLayout<HeaderField>.stride
        }
        let path = UnsafeRawBufferPointer(rebasing: all[offset..<offset + paused.head.normalPathBytes])
        if !path.isEmpty { fields.normalPath.copyMemory(from: path) }
        takeRoute(
            paused.head, request, UnsafeRawBufferPointer(rebasing: all[(offset + path.count)...]),
            rest: UnsafeMutableRawBufferPointer(start: nil, count: 0), paused.trustedField, paused.trace,
            request.pointee.plan)
    }
}
