import HTTP
import Model
import Posix

/// Buffered requests, which are read completely before a backend is chosen.
extension Worker where E: ~Copyable {
    /// Starts reading the body of a request that has passed its route's steps.
    ///
    /// - Parameter rest: The bytes that arrived after the head.
    @inline(never)
    mutating func startBufferingRequest(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>,
        for upstream: UnsafePointer<CompiledUpstream>, in medium: BodyBuffer.Medium,
        rest: UnsafeMutableRawBufferPointer
    ) {
        request.pointee.response.errorFormat = .negotiate(inHead: parsed.bytes)
        // The backend's head is written without framing or `Expect`. It gets its length once that is known.
        var bodiless = parsed
        (bodiless.head.traits.framing, bodiless.head.traits.expectsContinue) = (.none, false)
        guard buildBackendRequest(bodiless, request, request.pointee.plan, for: upstream) else {
            return handleEvent(.invalidRequest(.headTooLarge), request)
        }
        if request.pointee.replayBuffer.isEmpty { return handleEvent(.unavailable, request) }
        if request.pointee.body.decoder.remaining ?? 0 > request.pointee.maxBufferedBodyBytes {
            return handleEvent(.invalidRequest(.bodyTooLarge), request)
        }
        let buffer = bodyBuffers.acquire(forBodyOf: request, in: medium)
        request.pointee.body.buffer = buffer
        handleEvent(.requestBody, request)
        if medium == .memoryWhileSmall { setTimer(.smallBody, request, BodyBuffer.maxSmallTime) }
        guard rest.isEmpty else { return bufferRequestBody(request, buffer, rest) }
        guard sendContinueIfExpected(request) else { return handleEvent(.clientLost, request) }
        advanceBufferedRequest(request, buffer)
    }

    /// Answers `Expect: 100-continue` for a buffered or empty body. Returns false if the client is lost.
    @inline(__always)
    mutating func sendContinueIfExpected(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard request.pointee.exchange.request.expectsContinue, engine.unsentBytes(request.pointee.client) == 0,
            case .failed = send(("HTTP/1.1 100 Continue\r\n\r\n" as StaticString).buffer, to: request)
        else { return true }
        return false
    }

    /// Stores received body bytes. Trailers are dropped, because a body with a length cannot carry them.
    @inline(never)
    mutating func bufferRequestBody(
        _ request: UnsafeMutablePointer<Request>, _ buffer: UnsafeMutablePointer<BodyBuffer>,
        _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let progress: BodyDecodeResult
        do throws(HTTPError) {
            progress = try consumeRequestBody(request, bytes, limit: request.pointee.maxBufferedBodyBytes).progress
        } catch {
            return handleEvent(.invalidRequest(error), request)
        }
        request.pointee.body.bytesSinceCheck += progress.consumed
        bodyBuffers.append(UnsafeRawBufferPointer(rebasing: bytes[progress.data]), to: buffer)
        buffer.pointee.isSourcePaused = true
        advanceBufferedRequest(request, buffer, needsMore: progress.consumed < bytes.count)
    }

    /// Takes the next step in reading a request: writes to disk, receives more, or forwards the complete request.
    ///
    /// - Parameter needsMore: Whether an incomplete trailer section has just been put back.
    mutating func advanceBufferedRequest(
        _ request: UnsafeMutablePointer<Request>, _ buffer: UnsafeMutablePointer<BodyBuffer>, needsMore: Bool = false
    ) {
        if request.pointee.exchange.requestEnded || bodyBuffers.mustStream(buffer) {
            return buffer.pointee.job == nil ? forwardBufferedRequest(request) : awaitDisk(request)
        }
        do throws(BufferFailure) { try bodyBuffers.spillIfFull(buffer) } catch {
            bodyBuffers.storage.record(error)
            return failBuffering(request)
        }
        guard buffer.pointee.isSourcePaused else { return }
        if buffer.pointee.job != nil, bodyBuffers.isFull(buffer) { return awaitDisk(request) }
        buffer.pointee.isSourcePaused = false
        if needsMore {
            engine.receiveMore(request.pointee.client)
        } else {
            engine.receive(
                request.pointee.client, limit: min(request.pointee.bodyReceiveLimit, bodyBuffers.receiveLimit(buffer)))
        }
        if request.pointee.timer != .requestBody, request.pointee.timer != .smallBody { armRequestBodyTimer(request) }
    }

    mutating func forwardBufferedRequest(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.timer = .none
        request.pointee.body.bufferedAt = now
        bodyBuffers.finishHead(of: request, scratch: scratch.lines, &buffers)
        // Backends may have failed, come or gone during the upload.
        moveToCurrentTable(request)
        request.pointee.followSplit()
        if request.pointee.plan?.pointee.mirror != nil, !request.pointee.exchange.request.wantsUpgrade {
            startMirror(request)
        }
        connectToBackend(request)
    }

    /// Sends as much of the buffered body as the backend accepts and the disk has delivered.
    @inline(never)
    mutating func sendBufferedBody(_ request: UnsafeMutablePointer<Request>, _ buffer: UnsafeMutablePointer<BodyBuffer>)
    {
        let slot: ConnectionSlot = request.pointee.backendConnection
        defer { reportUploadProgress(request) }
        while isServing(slot), canSendBody(to: slot) {
            switch buffer.pointee.nextPart {
            case .bytes(let part):
                if backendConnections[slot].pointee.wire == .fastCGI {
                    sendFastCGIInput(part, isLast: buffer.pointee.position + part.count == buffer.pointee.end, request)
                } else {
                    send(part, toBackendOf: request)
                }
                bodyBuffers.advance(buffer, by: part.count)
                if request.pointee.replayBuffer.isEmpty, releaseBufferedBodyIfSent(request) { return }
            case .onDisk: return bodyBuffers.load(buffer)
            case .awaitingDisk, .end: return
            }
        }
    }

    /// Releases the buffered body of a request that can no longer be retried, unless a part is still to be sent. From
    /// then on, having a buffer thus means that the backend lacks a part of the request.
    @inline(never) @discardableResult
    mutating func releaseBufferedBodyIfSent(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard let buffer = request.pointee.body.buffer, buffer.pointee.position == buffer.pointee.end else {
            return false
        }
        bodyBuffers.release(&request.pointee.body.buffer)
        return true
    }
}
