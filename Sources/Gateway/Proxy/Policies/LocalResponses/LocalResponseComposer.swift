import HTTP
import Posix

/// Writes the response that the gateway generates itself for one request, with the route's headers and error pages. A
/// result is valid until the worker next writes to `HeadScratchBuffers.response`.
struct LocalResponseComposer {
    private let request: UnsafeMutablePointer<Request>
    private let buffer: UnsafeMutableRawBufferPointer
    private let linesBuffer: UnsafeMutableRawBufferPointer

    init(_ request: UnsafeMutablePointer<Request>, _ scratch: borrowing HeadScratchBuffers) {
        self.request = request
        buffer = scratch.response
        linesBuffer = scratch.lines
    }

    /// Returns the complete message.
    func write(
        _ localResponse: LocalResponse, _ settings: ResponseHeadWriteOptions, listenerFields: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> UnsafeRawBufferPointer {
        var settings = settings
        let variant = request.pointee.plan?.pointee.responseHeaders?.pointee.variant(
            for: localResponse.status, from: localResponse.origin)
        let (edits, replacedFields) = (variant?.pointee.edits, variant?.pointee.replacedFields ?? [])
        if !replacedFields.contains(.strictTransport) { settings.edits.add(listenerFields) }
        if localResponse.hasExtraFields {
            let own = request.pointee.replayBuffer.mutableBytes
            let kept = edits?.droppedNames.drop(fromLines: own.indices, of: own) ?? own.indices
            settings.edits.add(UnsafeRawBufferPointer(rebasing: own[kept]))
        }
        settings.edits.add(addedLines(status: localResponse.status, edits, fields))
        if localResponse.status >= 400, request.pointee.errorFormat == .grpc {
            // A gRPC client expects HTTP status 200 with `grpc-status` in the response head.
            var output = HeadWriter(bodyBuffer)
            writeGRPCStatus(of: localResponse, to: &output)
            settings.edits.add(output.bytes ?? .empty)
            return LocalResponseWriter.write(
                status: 200, contentType: DefaultErrorBody.contentType(.grpc).buffer, body: .empty, isHead: false,
                settings: settings, into: buffer)
        }
        let (type, body) = writeBody(of: localResponse, as: variant?.pointee.bodyEscaping)
        let isHead = request.pointee.exchange.request.method == .head
        if !isHead { request.pointee.logEntry?.pointee.bodyBytes += UInt64(body.count) }
        return LocalResponseWriter.write(
            status: localResponse.status, contentType: replacedFields.contains(.contentType) ? .empty : type,
            body: body, isHead: isHead, settings: settings,
            retryAfterSeconds: replacedFields.contains(.retryAfter) ? nil : localResponse.retryAfterSeconds,
            into: buffer)
    }

    /// Returns the end of a chunked body with a `grpc-status` trailer, or nil if that does not fit.
    func writeGRPCTrailer(of failure: LocalResponse) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(bodyBuffer)
        output.write(ChunkFraming.lastChunk)
        writeGRPCStatus(of: failure, to: &output)
        output.write("\r\n")
        return output.bytes
    }

    /// Returns the request ID and the route's header lines for a response that the gateway generates itself. They are
    /// omitted if they do not fit.
    private func addedLines(
        status: UInt16, _ edits: CompiledHeaderEdits?, _ fields: borrowing HeaderFieldTable
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(linesBuffer)
        if status >= 400 || request.pointee.history.returnsID,
            edits?.affects(request.pointee.history.requestIDName) != true
        {
            output.write(request.pointee.history.requestIDLine)
        }
        request.pointee.steps.rateLimits.writeFields(of: request.pointee.plan, to: &output)
        output.write(request.pointee.steps.authentication.responseLines.bytes)
        let idEnd = edits?.droppedNames.drop(fromLines: 0..<output.end, of: linesBuffer).upperBound ?? output.end
        output = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: linesBuffer[idEnd...]))
        request.pointee.plan?.pointee.writeResponseLines(
            status: status, edits, request.pointee.variables, fields, to: &output)
        return UnsafeRawBufferPointer(rebasing: linesBuffer[..<(idEnd + (output.count ?? 0))])
    }

    private func writeGRPCStatus(of localResponse: LocalResponse, to output: inout HeadWriter) {
        output.write("grpc-status: ")
        output.write(decimal: UInt64(GRPCStatus(localResponse).rawValue))
        output.write("\r\ngrpc-message: ")
        writeErrorText(of: localResponse, as: .grpc, to: &output)
        output.write("\r\n")
    }

    private var bodyBuffer: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: buffer[LocalResponseWriter.headCapacity...])
    }

    /// Writes the body of a response that the gateway generates itself: the route's custom text if it has one, or else
    /// the default text in a format that the client accepts.
    private func writeBody(of localResponse: LocalResponse, as escaping: EscapingContext?) -> (
        type: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer
    ) {
        // A sign-in's page needs its links, so only a page in HTML replaces it.
        let links = request.pointee.steps.authentication.signInLinks.bytes
        if let text = request.pointee.plan?.pointee.customBody(for: localResponse), links.isEmpty || text.isHTML {
            var output = HeadWriter(bodyBuffer)
            text.write(request.pointee.variables, as: escaping, to: &output)
            output.write(links)
            if let body = output.bytes { return (text.contentType, body) }
        }
        if localResponse.isBodiless { return (.empty, .empty) }
        let format = request.pointee.errorFormat
        var output = HeadWriter(bodyBuffer)
        writeErrorText(of: localResponse, as: format, to: &output)
        return (DefaultErrorBody.contentType(format).buffer, output.bytes ?? .empty)
    }

    private func writeErrorText(
        of localResponse: LocalResponse, as format: LocalResponseFormat, to output: inout HeadWriter
    ) {
        DefaultErrorBody(
            status: localResponse.status, reason: localResponse.reason, requestID: request.pointee.history.requestID,
            links: request.pointee.steps.authentication.signInLinks.bytes
        ).write(as: format, to: &output)
    }
}

extension LocalResponse {
    var origin: ResponseHeaderEdits.Origin {
        if case .directResponse = self { .content } else { .gateway }
    }

    /// Whether this gateway-generated response has extra header lines, which are then stored in the request's
    /// `replayBuffer` in place of the request head.
    fileprivate var hasExtraFields: Bool {
        switch self {
        case .httpsRedirect, .redirected, .preflight, .rateLimited, .unauthenticated, .errorPage: true
        case .file(.notFound), .file(.methodNotAllowed), .file(.rangeNotSatisfiable): true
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
    /// Writes the route's header lines for a response that has no fields of a backend.
    func writeResponseLines(
        status: UInt16, _ edits: CompiledHeaderEdits?, _ variables: RequestVariables?,
        _ fields: borrowing HeaderFieldTable, to output: inout HeadWriter
    ) {
        edits?.write(variables, to: &output)
        securityHeaders?.pointee.write(excluding: fields, count: 0, of: .empty, and: edits, to: &output)
        if let variables { cors?.pointee.writeResponseFields(for: variables.origin, status: status, &output) }
    }

    /// The body that the operator has configured for this local response, or nil to use the default.
    fileprivate func customBody(for localResponse: LocalResponse) -> ResponseBodyTemplate? {
        if case .directResponse = localResponse, case .fixed(_, let text?) = responseSource?.pointee { return text }
        return localResponse.status >= 400 ? errorPages?.pointee.page(for: localResponse.status) : nil
    }
}
