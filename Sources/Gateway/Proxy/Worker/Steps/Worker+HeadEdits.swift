import HTTP
import Model
import Posix

/// The changes that a route makes to request and response heads. The lines that these functions return stay valid until
/// the next head is edited.
extension Worker where E: ~Copyable {
    /// Collects the route's changes to the request head in `edits`, including the validators of a stale cached
    /// response. Returns false if they do not fit.
    @inline(never)
    func applyRequestEdits(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>,
        into edits: inout RequestHeadEdits
    ) -> Bool {
        guard let freeSpace = routeEdits(request, plan).apply(to: parsed.head, of: parsed.bytes, fields, into: &edits)
        else {
            return false
        }
        guard !plan.pointee.features.isDisjoint(with: .affectingBodies) else { return true }
        var output = HeadWriter(freeSpace)
        cache.writeConditions(parsed, fields, request, plan, to: &output)
        guard let count = output.count else { return false }
        edits.lines.add(UnsafeRawBufferPointer(rebasing: freeSpace[..<count]))
        return true
    }

    /// Applies the route's changes to a backend's response head. Returns the header lines to add, or nil if they do not
    /// fit.
    @inline(never)
    func applyResponseEdits(
        _ head: ResponseHead, _ request: UnsafeMutablePointer<Request>, _ source: UnsafeRawBufferPointer,
        _ plan: UnsafePointer<RoutePlan>, replacedFields: inout ResponseHeaderEdits.GatewayFields
    ) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(scratch.lines)
        let (variables, count) = (request.pointee.variables, head.fieldCount)
        let headers = plan.pointee.responseHeaders?.pointee.variant(for: head.traits.status, from: .content)
        replacedFields = headers?.pointee.replacedFields ?? []
        headers?.pointee.edits.apply(to: fields, count: count, of: source, variables, into: &output)
        plan.pointee.securityHeaders?.pointee.write(
            excluding: fields, count: count, of: source, and: headers?.pointee.edits, to: &output)
        if servesPeers {
            request.pointee.response.compression.writeForPeer(to: &output)
        } else {
            request.pointee.response.compression.apply(to: fields, count: count, of: source, into: &output)
        }
        if plan.pointee.cache != nil, !replacedFields.contains(.cacheStatus) {
            cache.writeStatus(of: request, to: &output)
        }
        reverseRewrite(head, source, request, plan, into: &output)
        writeRateLimitFields(request, to: &output)
        output.write(request.pointee.steps.authentication.responseLines.bytes)
        if let variables {
            if let cors = plan.pointee.cors {
                cors.pointee.drop(from: fields, count: count, of: source)
                cors.pointee.writeResponseFields(for: variables.origin, &output)
            }
            if let id = request.pointee.steps.newSplitID, !servesPeers {
                plan.pointee.split?.pointee.writeCookie(id, isSecure: variables.isSecure, to: &output)
            }
        }
        return output.count.map { UnsafeRawBufferPointer(rebasing: scratch.lines[..<$0]) }
    }

    /// Returns the line that tells the client the request ID, unless the route or the backend decides about that field.
    @inline(__always)
    func requestIDLine(
        for head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeRawBufferPointer {
        guard request.pointee.history.returnsID else { return .empty }
        let name = request.pointee.history.requestIDName
        if let plan = request.pointee.plan, plan.pointee.features.contains(.responseHeaders),
            plan.pointee.responseHeaders?.pointee.variant(for: head.traits.status, from: .content).pointee.edits
                .affects(name) == true
        {
            return .empty
        }
        for index in 0..<head.fieldCount where fields[index].name.count == name.count {
            // Content-Type is as long as X-Request-Id, and the first letter tells them apart without a call.
            guard (source[fields[index].name.range.lowerBound] ^ name[0]) & ~0x20 == 0, fields[index].known != .dropped,
                source.equalsIgnoringCase(fields[index].name, name)
            else { continue }
            // A cached response has the ID of the request that fetched it.
            guard request.pointee.cacheStatus == .hit else { return .empty }
            fields.drop(index)
        }
        return request.pointee.history.requestIDLine
    }

    private func reverseRewrite(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>,
        _ plan: UnsafePointer<RoutePlan>, into output: inout HeadWriter
    ) {
        guard let rewrite = plan.pointee.rewrite, !servesPeers, let variables = request.pointee.variables else {
            return
        }
        let context = ReverseRewrite.Context(
            variables: variables, backend: request.pointee.backend?.pointee.address.socketAddress,
            routes: tables.current.pointee.matcher)
        rewrite.pointee.reverse.apply(to: fields, count: head.fieldCount, of: source, context, into: &output)
    }

    /// Saves the fields of a backend's response that still apply when an error page replaces its body, such as
    /// `WWW-Authenticate`, `Retry-After` and cookies. They are omitted if they do not fit.
    @inline(never)
    mutating func keepFieldsForErrorPage(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>,
        _ plan: UnsafePointer<RoutePlan>
    ) {
        let count = head.fieldCount
        plan.pointee.cors?.pointee.drop(from: fields, count: count, of: source)
        plan.pointee.securityHeaders?.pointee.drop(from: fields, count: count, of: source)
        for index in 0..<count where !ErrorPages.keeps(fields[index], of: head, source, fields) { fields.drop(index) }
        // The gateway adds the request's ID itself.
        for index in 0..<count
        where source.equalsIgnoringCase(fields[index].name, request.pointee.history.requestIDName) {
            fields.drop(index)
        }
        var output = localResponseFields
        reverseRewrite(head, source, request, plan, into: &output)
        for index in 0..<count where fields[index].known != .dropped {
            output.write(fields[index].name.start..<fields[index].value.end, of: source)
            output.write("\r\n")
        }
        request.pointee.response.errorFormat = errorFormat(of: request)
        releaseReplayBuffer(request)
        request.pointee.replayBuffer = buffers.acquire(
            copying: UnsafeRawBufferPointer(rebasing: scratch.head[..<(output.count ?? 0)]))
    }

    /// Returns the request ID and the route's header lines for a response that the gateway generates itself. They are
    /// omitted if they do not fit.
    @inline(never)
    func addedLocalResponseLines(
        status: UInt16, _ edits: CompiledHeaderEdits?,
        _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(scratch.lines)
        if status >= 400 || request.pointee.history.returnsID,
            edits?.affects(request.pointee.history.requestIDName) != true
        {
            output.write(request.pointee.history.requestIDLine)
        }
        writeRateLimitFields(request, to: &output)
        output.write(request.pointee.steps.authentication.responseLines.bytes)
        let idEnd = edits?.droppedNames.drop(fromLines: 0..<output.end, of: scratch.lines).upperBound ?? output.end
        output = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: scratch.lines[idEnd...]))
        let (plan, variables) = (request.pointee.plan, request.pointee.variables)
        edits?.write(variables, to: &output)
        plan?.pointee.securityHeaders?.pointee.write(excluding: fields, count: 0, of: .empty, and: edits, to: &output)
        if let variables { plan?.pointee.cors?.pointee.writeResponseFields(for: variables.origin, &output) }
        return UnsafeRawBufferPointer(rebasing: scratch.lines[..<(idEnd + (output.count ?? 0))])
    }
}
