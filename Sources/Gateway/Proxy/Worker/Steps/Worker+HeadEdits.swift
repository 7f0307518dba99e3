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
        guard request.pointee.cacheStatus == .stale else { return true }
        var output = HeadWriter(freeSpace)
        writeValidators(request, to: &output)
        guard let count = output.count else { return false }
        edits.lines.add(UnsafeRawBufferPointer(rebasing: freeSpace[..<count]))
        return true
    }

    /// Applies the route's changes to a backend's response head. Returns the header lines to add, or nil if they do not
    /// fit.
    @inline(never)
    func applyResponseEdits(
        _ head: ResponseHead, _ request: UnsafeMutablePointer<Request>, _ source: UnsafeRawBufferPointer,
        _ plan: UnsafePointer<RoutePlan>
    ) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(scratch.lines)
        let (variables, count) = (request.pointee.variables, head.fieldCount)
        plan.pointee.responseHeaders?.pointee.apply(to: fields, count: count, of: source, variables, into: &output)
        plan.pointee.securityHeaders?.pointee.write(excluding: fields, count: count, of: source, to: &output)
        if servesPeers {
            request.pointee.response.compression.writeForPeer(to: &output)
        } else {
            request.pointee.response.compression.apply(to: fields, count: count, of: source, into: &output)
        }
        if plan.pointee.cache != nil { writeCacheStatus(request, to: &output) }
        if let variables {
            if let rewrite = plan.pointee.rewrite, !servesPeers {
                rewrite.pointee.rewriteResponseFields(
                    to: fields, count: count, of: source, variables, request.pointee.backend?.pointee.address,
                    into: &output)
            }
            if let cors = plan.pointee.cors {
                cors.pointee.drop(from: fields, count: count, of: source)
                cors.pointee.writeResponseFields(for: variables.origin, &output)
            }
        }
        return output.count.map { UnsafeRawBufferPointer(rebasing: scratch.lines[..<$0]) }
    }

    /// Returns the header lines that the route adds to a response that the gateway generates itself. They are omitted
    /// if they do not fit.
    @inline(never)
    func routeFieldsForLocalResponse(
        _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(scratch.lines)
        let variables = request.pointee.variables
        plan.pointee.responseHeaders?.pointee.write(variables, toLocalResponse: &output)
        plan.pointee.securityHeaders?.pointee.write(excluding: fields, count: 0, of: .empty, to: &output)
        if let variables { plan.pointee.cors?.pointee.writeResponseFields(for: variables.origin, &output) }
        return UnsafeRawBufferPointer(rebasing: scratch.lines[..<(output.count ?? 0)])
    }
}
