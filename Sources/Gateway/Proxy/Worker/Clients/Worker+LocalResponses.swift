import Posix

/// Local responses, which the gateway generates itself: errors, redirects and fixed responses.
extension Worker where E: ~Copyable {
    mutating func respond(_ request: UnsafeMutablePointer<Request>) {
        let (answer, client) = (request.pointee.exchange.answer, clients[request.pointee.client])
        let reply = client.pointee.session.answer(
            isRequestRead: request.pointee.exchange.requestEnded,
            hasInterim: request.pointee.exchange.interimResponses > 0)
        counters.pointee.countResponse(status: answer.status)
        request.pointee.status = answer.status
        request.pointee.isReplyEnded = true
        logAnswer(answer.status, request)
        // If the client has not even read the interim response, there is no point in sending it more.
        if engine.unsentBytes(request.pointee.client) > 0 { return }
        var settings = ResponseWriteSettings(
            framing: reply.framing, announcesClose: reply.announcesClose,
            clientVersion: request.pointee.exchange.request.version, date: date)
        settings.edits.add(addedFields(request))
        if answer.hasLines { settings.edits.add(request.pointee.kept.bytes) }
        if let plan = request.pointee.plan, !plan.pointee.features.isDisjoint(with: .responses) {
            settings.edits.add(linesOfOwnAnswer(request, plan))
        }
        if answer.status >= 400, form(of: request) == .call { return respond(answer, toCall: request, settings) }
        let (type, count) = writeBody(of: answer, request)
        let isHead = request.pointee.exchange.request.method == .head
        if !isHead { request.pointee.logEntry?.pointee.bytes += UInt64(count) }
        let response = LocalResponseWriter.write(
            status: answer.status, type: type, body: UnsafeRawBufferPointer(rebasing: answerBody[..<count]),
            isHead: isHead, settings: settings, retryAfterSeconds: answer.retryAfterSeconds, into: answerBuffer)
        _ = send(response, to: request)
    }

    /// Sends an error to a gRPC client, which expects HTTP status 200 with `grpc-status` in the response head.
    private mutating func respond(
        _ answer: LocalResponse, toCall request: UnsafeMutablePointer<Request>, _ settings: ResponseWriteSettings
    ) {
        var output = HeadWriter(answerBody)
        writeStatus(of: answer, request, to: &output)
        var settings = settings
        settings.edits.add(UnsafeRawBufferPointer(rebasing: answerBody[..<(output.count ?? 0)]))
        let type = DefaultErrorBody.type(.call)
        let response = LocalResponseWriter.write(
            status: 200, type: UnsafeRawBufferPointer(start: type.utf8Start, count: type.utf8CodeUnitCount),
            body: .empty, isHead: false, settings: settings, into: answerBuffer)
        _ = send(response, to: request)
    }

    /// Ends a gRPC response that has already started with a `grpc-status` trailer. Clients would report a stream reset
    /// as `INTERNAL`, whatever its cause.
    @inline(never)
    mutating func cutCallShort(_ request: UnsafeMutablePointer<Request>) {
        guard clients[request.pointee.client].pointee.isStream, request.pointee.replyFraming == .chunked,
            request.pointee.status == 200, let failure = request.pointee.exchange.failure
        else { return }
        var output = HeadWriter(answerBody)
        output.write(ChunkFraming.lastChunk)
        writeStatus(of: failure, request, to: &output)
        output.write("\r\n")
        if let count = output.count { _ = send(UnsafeRawBufferPointer(rebasing: answerBody[..<count]), to: request) }
    }

    private func writeStatus(
        of answer: LocalResponse, _ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter
    ) {
        output.write("grpc-status: ")
        output.write(decimal: UInt64(GRPCStatus(answer).rawValue))
        output.write("\r\ngrpc-message: ")
        writeText(of: answer, request, as: .call, to: &output)
        output.write("\r\n")
    }

    private func form(of request: UnsafeMutablePointer<Request>) -> LocalResponseFormat {
        request.pointee.answerForm ?? .accepted(inHead: request.pointee.kept.bytes)
    }

    private var answerBody: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: answerBuffer[LocalResponseWriter.headRoom...])
    }

    /// Writes the body of a local response: the route's custom text if it has one, or else the default text in a format
    /// that the client accepts.
    private func writeBody(
        of answer: LocalResponse, _ request: UnsafeMutablePointer<Request>
    ) -> (type: UnsafeRawBufferPointer, count: Int) {
        if let text = request.pointee.plan?.pointee.text(of: answer) {
            var output = HeadWriter(answerBody)
            text.write(request.pointee.knownFacts, to: &output)
            if let count = output.count { return (text.type, count) }
        }
        if answer.isBodiless { return (.empty, 0) }
        let form = form(of: request)
        var output = HeadWriter(answerBody)
        writeText(of: answer, request, as: form, to: &output)
        let type = DefaultErrorBody.type(form)
        return (UnsafeRawBufferPointer(start: type.utf8Start, count: type.utf8CodeUnitCount), output.count ?? 0)
    }

    private func writeText(
        of answer: LocalResponse, _ request: UnsafeMutablePointer<Request>, as form: LocalResponseFormat,
        to output: inout HeadWriter
    ) {
        var detail = detail(answer, request)
        detail.withUTF8 {
            DefaultErrorBody(
                status: answer.status, reason: answer.reason, detail: UnsafeRawBufferPointer($0),
                requestID: request.pointee.loggedID
            ).write(as: form, to: &output)
        }
    }

    /// Records a local response in the request's access log entry. Creates the entry if the request head never
    /// completed.
    private mutating func logAnswer(_ status: UInt16, _ request: UnsafeMutablePointer<Request>) {
        guard accessLog.isOn, request.pointee.plan?.pointee.features.contains(.unlogged) != true else { return }
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        let entry = request.pointee.logEntry ?? accessLog.beginRefused(nothing, now: now)
        entry.pointee.status = status
        entry.pointee.isComplete = true
        request.pointee.logEntry = entry
    }

    /// The name of the request's upstream. The request must have one.
    func upstreamName(of request: UnsafeMutablePointer<Request>) -> String {
        request.pointee.table!.pointee.table.takeUnretainedValue().upstreamNames[
            Int(request.pointee.route!.pointee.index)]
    }

    /// Returns the detail text of an error response. It names the upstream if that caused the error, and is empty
    /// otherwise.
    private func detail(_ answer: LocalResponse, _ request: UnsafeMutablePointer<Request>) -> String {
        guard let route = request.pointee.route else { return "" }
        let name = upstreamName(of: request)
        switch answer {
        case .noBackend:
            let total = route.pointee.backends.count
            return "upstream \(name): \(total - route.pointee.usableCount) of \(total) backends down or disabled"
        case .overloaded, .waitedTooLong, .backendUnreachable, .backendLost, .backendFaulty, .backendRefused,
            .connectTimeout, .responseTimeout,
            .totalTimeout:
            return "upstream \(name)"
        case .faultyRequest, .incompleteRequest, .requestTimeout, .noRoute, .lastHop, .tooManyConnections,
            .movedToHTTPS, .redirected, .given, .preflight, .replaced, .addressRefused, .originRefused,
            .rateLimited, .unauthenticated, .unverifiable, .consumerRefused, .ambiguousRequest, .responseCutShort,
            .clientGone,
            .clientTooSlow:
            return ""
        }
    }
}

extension Request {
    /// The request ID that appears in the logs of the gateway and its backends, or an empty buffer if it is no longer
    /// available.
    fileprivate var loggedID: UnsafeRawBufferPointer {
        if let knownFacts { return knownFacts.requestID }
        guard let field = table?.pointee.tracing.field.line else { return .empty }
        let name = UnsafeRawBufferPointer(rebasing: field.dropLast())
        let id = HeadLines.values(of: name, in: kept.bytes).first { _ in true }
        return id.map { UnsafeRawBufferPointer(rebasing: kept.bytes[$0.range]) } ?? .empty
    }
}

extension LocalResponse {
    /// Whether the request's `replayBuffer` holds header lines for this response, instead of the request head.
    fileprivate var hasLines: Bool {
        switch self {
        case .movedToHTTPS, .redirected, .preflight, .rateLimited, .unauthenticated: true
        default: false
        }
    }

    fileprivate var isBodiless: Bool {
        switch self {
        case .preflight: true
        case .given(let status): status < 400
        default: false
        }
    }
}

extension RoutePlan {
    /// The body that the operator has configured for this local response, or nil to use the default.
    fileprivate func text(of answer: LocalResponse) -> ResponseBodyTemplate? {
        if case .given = answer, case .given(_, let text?) = self.answer?.pointee { return text }
        return answer.status >= 400 ? errorPages?.pointee.page(for: answer.status) : nil
    }
}
