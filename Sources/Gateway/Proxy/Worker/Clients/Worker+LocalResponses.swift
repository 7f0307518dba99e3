import HTTP
import Posix

/// Local responses, which the gateway generates itself: errors, redirects and fixed responses.
extension Worker where E: ~Copyable {
    mutating func sendLocalResponse(_ request: UnsafeMutablePointer<Request>) {
        let (localResponse, client) = (request.pointee.exchange.localResponse, clients[request.pointee.client])
        let responseFraming = client.pointee.session.respondLocally(
            isRequestRead: request.pointee.exchange.requestEnded,
            hasInterim: request.pointee.exchange.interimResponses > 0)
        counters.pointee.countResponse(status: localResponse.status)
        request.pointee.response.status = localResponse.status
        request.pointee.response.isEnded = true
        recorder.noteLocalResponse(to: request)
        if case .malformedRequest(.ntlmOverHTTP2) = localResponse { return engine.requireHTTP1(request.pointee.client) }
        // If the client has not even read an earlier 1xx response, there is no point in sending it the gateway's own
        // response.
        if engine.unsentBytes(request.pointee.client) > 0 { return }
        var settings = ResponseHeadWriteOptions(
            framing: responseFraming.framing, announcesClose: responseFraming.announcesClose,
            clientVersion: request.pointee.exchange.request.version, date: date.value)
        let variant = addHeaderLines(of: localResponse, request, to: &settings.edits)
        let replacedFields = variant?.pointee.replacedFields ?? []
        if localResponse.status >= 400, errorFormat(of: request) == .grpc {
            return sendGRPCError(localResponse, to: request, settings)
        }
        let (type, count) = writeLocalBody(of: localResponse, request, as: variant?.pointee.bodyEscaping)
        let isHead = request.pointee.exchange.request.method == .head
        if !isHead { request.pointee.logEntry?.pointee.bodyBytes += UInt64(count) }
        let response = LocalResponseWriter.write(
            status: localResponse.status, contentType: replacedFields.contains(.contentType) ? .empty : type,
            body: UnsafeRawBufferPointer(rebasing: localBodyBuffer[..<count]),
            isHead: isHead, settings: settings,
            retryAfterSeconds: replacedFields.contains(.retryAfter) ? nil : localResponse.retryAfterSeconds,
            into: scratch.response
        )
        _ = send(response, to: request)
    }

    /// Adds the header lines of the listener, of this kind of response and of the route.
    ///
    /// - Returns: The route's edits for this response.
    private func addHeaderLines(
        of localResponse: LocalResponse, _ request: UnsafeMutablePointer<Request>, to lines: inout AddedHeaderLines
    ) -> UnsafePointer<ResponseHeaderEdits.Variant>? {
        let origin: ResponseHeaderEdits.Origin = if case .directResponse = localResponse { .content } else { .gateway }
        let variant = request.pointee.plan?.pointee.responseHeaders?.pointee.variant(
            for: localResponse.status, from: origin)
        let (edits, replacedFields) = (variant?.pointee.edits, variant?.pointee.replacedFields ?? [])
        if !replacedFields.contains(.strictTransport) { lines.add(listenerFields(request)) }
        if localResponse.hasExtraFields {
            let own = UnsafeMutableRawBufferPointer(mutating: request.pointee.replayBuffer.bytes)
            let kept = edits?.droppedNames.drop(fromLines: own.indices, of: own) ?? own.indices
            lines.add(UnsafeRawBufferPointer(rebasing: own[kept]))
        }
        lines.add(addedLocalResponseLines(status: localResponse.status, edits, request))
        return variant
    }

    /// Sends an error to a gRPC client, which expects HTTP status 200 with `grpc-status` in the response head.
    private mutating func sendGRPCError(
        _ localResponse: LocalResponse, to request: UnsafeMutablePointer<Request>, _ settings: ResponseHeadWriteOptions
    ) {
        var output = HeadWriter(localBodyBuffer)
        writeGRPCStatus(of: localResponse, request, to: &output)
        var settings = settings
        settings.edits.add(UnsafeRawBufferPointer(rebasing: localBodyBuffer[..<(output.count ?? 0)]))
        let type = DefaultErrorBody.contentType(.grpc)
        let response = LocalResponseWriter.write(
            status: 200, contentType: UnsafeRawBufferPointer(start: type.utf8Start, count: type.utf8CodeUnitCount),
            body: .empty, isHead: false, settings: settings, into: scratch.response)
        _ = send(response, to: request)
    }

    /// Ends a gRPC response that has already started with a `grpc-status` trailer. Clients would report a stream reset
    /// as `INTERNAL`, whatever its cause.
    @inline(never)
    mutating func abortGRPCResponse(_ request: UnsafeMutablePointer<Request>) {
        guard clients[request.pointee.client].pointee.isStream, request.pointee.response.framing == .chunked,
            request.pointee.response.status == 200, let failure = request.pointee.exchange.failure
        else { return }
        var output = HeadWriter(localBodyBuffer)
        output.write(ChunkFraming.lastChunk)
        writeGRPCStatus(of: failure, request, to: &output)
        output.write("\r\n")
        if let count = output.count {
            _ = send(UnsafeRawBufferPointer(rebasing: localBodyBuffer[..<count]), to: request)
        }
    }

    private func writeGRPCStatus(
        of localResponse: LocalResponse, _ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter
    ) {
        output.write("grpc-status: ")
        output.write(decimal: UInt64(GRPCStatus(localResponse).rawValue))
        output.write("\r\ngrpc-message: ")
        writeErrorText(of: localResponse, request, as: .grpc, to: &output)
        output.write("\r\n")
    }

    func errorFormat(of request: UnsafeMutablePointer<Request>) -> LocalResponseFormat {
        request.pointee.response.errorFormat ?? .negotiate(inHead: request.pointee.replayBuffer.bytes)
    }

    private var localBodyBuffer: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: scratch.response[LocalResponseWriter.headCapacity...])
    }

    /// Writes the body of a response that the gateway generates itself: the route's custom text if it has one, or else
    /// the default text in a format that the client accepts.
    private func writeLocalBody(
        of localResponse: LocalResponse, _ request: UnsafeMutablePointer<Request>, as escaping: EscapingContext?
    ) -> (type: UnsafeRawBufferPointer, count: Int) {
        if let text = request.pointee.plan?.pointee.customBody(for: localResponse) {
            var output = HeadWriter(localBodyBuffer)
            text.write(request.pointee.variables, as: escaping, to: &output)
            if let count = output.count { return (text.contentType, count) }
        }
        if localResponse.isBodiless { return (.empty, 0) }
        let format = errorFormat(of: request)
        var output = HeadWriter(localBodyBuffer)
        writeErrorText(of: localResponse, request, as: format, to: &output)
        let type = DefaultErrorBody.contentType(format)
        return (UnsafeRawBufferPointer(start: type.utf8Start, count: type.utf8CodeUnitCount), output.count ?? 0)
    }

    private func writeErrorText(
        of localResponse: LocalResponse, _ request: UnsafeMutablePointer<Request>, as format: LocalResponseFormat,
        to output: inout HeadWriter
    ) {
        var detail = errorDetail(localResponse, request)
        detail.withUTF8 {
            DefaultErrorBody(
                status: localResponse.status, reason: localResponse.reason, detail: UnsafeRawBufferPointer($0),
                requestID: request.pointee.history.requestID
            ).write(as: format, to: &output)
        }
    }

    /// Returns the detail text of an error response. It names the upstream if that caused the error, and is empty
    /// otherwise. An upstream that a route gives by its address has no name that clients may see.
    private func errorDetail(_ localResponse: LocalResponse, _ request: UnsafeMutablePointer<Request>) -> String {
        guard let upstream = request.pointee.upstream else { return "" }
        let name = request.pointee.attempts.upstreamName
        if name.utf8.contains(.colon) { return "" }
        switch localResponse {
        case .file, .addressMoved, .signIn: return ""
        case .noBackend:
            let (total, usable) = (upstream.pointee.backends.count, upstream.pointee.backends.count(where: \.isUsable))
            let failing = usable - upstream.pointee.usableCount
            return failing > 0
                ? "upstream \(name): \(failing) of \(total) backends failed their last requests"
                : "upstream \(name): \(total - usable) of \(total) backends down or disabled"
        case .queueFull, .queueTimeout, .backendUnreachable, .backendLost, .streamReset, .malformedResponse,
            .backendRefused,
            .connectTimeout, .responseTimeout,
            .totalTimeout:
            return "upstream \(name)"
        case .malformedRequest, .incompleteRequest, .requestTimeout, .noRoute, .maxForwardsReached, .tooManyConnections,
            .httpsRedirect, .redirected, .directResponse, .preflight, .errorPage, .addressRefused, .originRefused,
            .rateLimited, .unauthenticated, .authUnavailable, .consumerRefused, .ambiguousRequest, .responseCutShort,
            .clientGone, .bufferUnavailable,
            .clientTooSlow:
            return ""
        }
    }
}

extension LocalResponse {
    /// Whether this gateway-generated response has extra header lines, which are then stored in the request's
    /// `replayBuffer` in place of the request head.
    fileprivate var hasExtraFields: Bool {
        switch self {
        case .httpsRedirect, .redirected, .preflight, .rateLimited, .unauthenticated, .errorPage: true
        case .file(.methodNotAllowed), .file(.rangeNotSatisfiable): true
        default: false
        }
    }

    fileprivate var isBodiless: Bool {
        switch self {
        case .preflight: true
        case .directResponse(let status): status < 400
        default: false
        }
    }
}

extension RoutePlan {
    /// The body that the operator has configured for this local response, or nil to use the default.
    fileprivate func customBody(for localResponse: LocalResponse) -> ResponseBodyTemplate? {
        if case .directResponse = localResponse, case .fixed(_, let text?) = responseSource?.pointee { return text }
        return localResponse.status >= 400 ? errorPages?.pointee.page(for: localResponse.status) : nil
    }
}
