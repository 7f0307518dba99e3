import HTTP
import Model
import Posix

/// Applies a route's changes to the head of a backend's, a cached or a file's response to one request.
struct ResponseHeadEditor {
    private let request: UnsafeMutablePointer<Request>
    /// The current routing table, against which rewritten locations are matched.
    private let table: UnsafePointer<WorkerRoutingTable>
    private let isForPeer: Bool

    @inline(__always)
    init(_ request: UnsafeMutablePointer<Request>, _ table: UnsafePointer<WorkerRoutingTable>, isForPeer: Bool) {
        (self.request, self.table, self.isForPeer) = (request, table, isForPeer)
    }

    /// Drops fields, and writes the header lines to add into `buffer`. Returns nil if they do not fit.
    @inline(never)
    func apply(
        _ plan: UnsafePointer<RoutePlan>, to head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable, _ cache: borrowing WorkerCache,
        into buffer: UnsafeMutableRawBufferPointer, replacedFields: inout ResponseHeaderEdits.GatewayFields
    ) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(buffer)
        let (variables, count) = (request.pointee.variables, head.fieldCount)
        let headers = plan.pointee.responseHeaders?.pointee.variant(for: head.traits.status, from: .content)
        replacedFields = headers?.pointee.replacedFields ?? []
        headers?.pointee.edits.apply(to: fields, count: count, of: source, variables, into: &output)
        plan.pointee.securityHeaders?.pointee.write(
            excluding: fields, count: count, of: source, and: headers?.pointee.edits, to: &output)
        if isForPeer {
            request.pointee.response.compression.writeForPeer(to: &output)
        } else {
            request.pointee.response.compression.apply(to: fields, count: count, of: source, into: &output)
        }
        if plan.pointee.cache != nil, !replacedFields.contains(.cacheStatus) {
            cache.writeStatus(of: request, to: &output)
        }
        reverseRewrite(head, source, fields, plan, into: &output)
        request.pointee.steps.rateLimits.writeFields(of: plan, to: &output)
        output.write(request.pointee.steps.authentication.responseLines.bytes)
        if let variables {
            if let cors = plan.pointee.cors {
                cors.pointee.drop(from: fields, count: count, of: source)
                cors.pointee.writeResponseFields(for: variables.origin, status: head.traits.status, &output)
            }
            if let id = request.pointee.steps.newSplitID, !isForPeer {
                plan.pointee.split?.pointee.writeCookie(id, isSecure: variables.isSecure, to: &output)
            }
        }
        return output.bytes
    }

    /// Returns the line that tells the client the request ID, unless the route or the backend decides about that field.
    @inline(__always)
    func requestIDLine(
        for head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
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

    /// Writes the fields of a backend's response that still apply when an error page replaces its body, such as
    /// `WWW-Authenticate`, `Retry-After` and cookies.
    @inline(never)
    func writeFieldsForErrorPage(
        of head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ plan: UnsafePointer<RoutePlan>, to output: inout HeadWriter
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
        reverseRewrite(head, source, fields, plan, into: &output)
        for index in 0..<count where fields[index].known != .dropped {
            output.write(fields[index].name.start..<fields[index].value.end, of: source)
            output.write("\r\n")
        }
    }

    private func reverseRewrite(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ plan: UnsafePointer<RoutePlan>, into output: inout HeadWriter
    ) {
        guard let rewrite = plan.pointee.rewrite, !isForPeer, let variables = request.pointee.variables else { return }
        let context = ReverseRewrite.Context(
            variables: variables, backend: request.pointee.backend?.pointee.address.socketAddress,
            routes: table.pointee.matcher)
        rewrite.pointee.reverse.apply(to: fields, count: head.fieldCount, of: source, context, into: &output)
    }
}
