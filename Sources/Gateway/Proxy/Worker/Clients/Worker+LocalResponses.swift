import HTTP
import Posix

/// Local responses, which the gateway generates itself: errors, redirects and fixed responses.
extension Worker where E: ~Copyable {
    mutating func sendLocalResponse(_ request: UnsafeMutablePointer<Request>) {
        let (localResponse, client) = (request.pointee.exchange.localResponse, clients[request.pointee.client])
        let responseFraming = client.pointee.session.respondLocally(in: request.pointee.exchange)
        counters.pointee.countResponse(status: localResponse.status)
        request.pointee.response.status = localResponse.status
        request.pointee.response.isEnded = true
        recorder.noteLocalResponse(to: request)
        if case .malformedRequest(.ntlmOverHTTP2) = localResponse { return engine.requireHTTP1(request.pointee.client) }
        // If the client has not even read an earlier 1xx response, there is no point in sending it the gateway's own
        // response.
        if engine.unsentBytes(request.pointee.client) > 0 { return }
        let settings = ResponseHeadWriteOptions(
            framing: responseFraming.framing, announcesClose: responseFraming.announcesClose,
            clientVersion: request.pointee.exchange.request.version, date: date.value)
        let composer = LocalResponseComposer(request, scratch)
        _ = send(composer.write(localResponse, settings, listenerFields: listenerFields(request), fields), to: request)
    }

    /// Saves the fields of a backend's response for the error page that replaces it. They are omitted if they do not fit.
    @inline(never)
    mutating func keepFieldsForErrorPage(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>,
        _ plan: UnsafePointer<RoutePlan>
    ) {
        var output = scratch.responseLines
        ResponseHeadEditor(request, tables.current, isForPeer: servesPeers)
            .writeFieldsForErrorPage(of: head, source, fields, plan, to: &output)
        request.pointee.response.errorFormat = request.pointee.errorFormat
        releaseReplayBuffer(request)
        request.pointee.replayBuffer = buffers.acquire(
            copying: UnsafeRawBufferPointer(rebasing: scratch.head[..<(output.count ?? 0)]))
    }

    /// Ends a gRPC response that has already started with a `grpc-status` trailer. Clients would report a stream reset
    /// as `INTERNAL`, whatever its cause.
    @inline(never)
    mutating func abortGRPCResponse(_ request: UnsafeMutablePointer<Request>) {
        guard clients[request.pointee.client].pointee.isStream, request.pointee.response.framing == .chunked,
            request.pointee.response.status == 200, let failure = request.pointee.exchange.failure,
            let trailer = LocalResponseComposer(request, scratch).writeGRPCTrailer(of: failure)
        else { return }
        _ = send(trailer, to: request)
    }
}
