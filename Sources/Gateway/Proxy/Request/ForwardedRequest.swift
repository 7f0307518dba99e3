import HTTP
import Posix

/// A client's request as backends get it: with the fields that describe its client, and with the route's edits. Results
/// are valid until the worker next writes to the scratch buffers that they use.
struct ForwardedRequest {
    let request: UnsafeMutablePointer<Request>
    private let context: ForwardingContext

    @inline(__always)
    init(
        _ request: UnsafeMutablePointer<Request>, on client: UnsafeMutablePointer<ClientConnection>,
        trustedField: ClientAddressField?, _ table: UnsafePointer<WorkerRoutingTable>,
        identity: ClientIdentity, isFromCachePeer: Bool
    ) {
        var context = ForwardingContext(
            client: request.pointee.clientAddress, peer: client.pointee.peer.ip,
            scheme: client.pointee.isSecure ? .https : .http, backend: nil, trustedField: trustedField,
            identity: identity)
        context.isFromCachePeer = isFromCachePeer
        if trustedField != nil {
            context.trustedProxies = table.pointee.clients.proxies(of: client.pointee.listenerNameHash).networks
        }
        (self.request, self.context) = (request, context)
    }

    @inline(__always)
    func isHTTPS(_ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable) -> Bool {
        context.isHTTPS(parsed, fields)
    }

    func reportedScheme(_ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable) -> ReportedScheme {
        context.reportedScheme(parsed, fields)
    }

    /// Returns a view of the header fields as the backend will receive them. It uses `scratch.head` and `scratch.lines`.
    func backendHeaders(_ parsed: ParsedRequest, _ scratch: borrowing HeadScratchBuffers) -> BackendRequestHeaders {
        let lines = scratch.lines
        return BackendRequestHeaders(
            parsed.head, of: parsed.bytes, context(for: request.pointee.upstream), parsed.trace,
            request.pointee.plan.map { routeEdits($0, into: lines) }, headBuffer: scratch.head)
    }

    /// Like `backendHeaders`, but without the changes of authentication and of the route. It uses `scratch.uneditedHead`.
    @inline(never)
    func uneditedHeaders(_ parsed: ParsedRequest, _ scratch: borrowing HeadScratchBuffers) -> BackendRequestHeaders {
        BackendRequestHeaders(
            parsed.head, of: parsed.bytes, context, parsed.trace, nil, headBuffer: scratch.uneditedHead)
    }

    /// Writes the request's `RequestVariables` into `scratch.head`. Returns nil if they do not fit.
    func writeVariables(
        _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable, _ scratch: borrowing HeadScratchBuffers
    ) -> UnsafeRawBufferPointer? {
        let (plan, buffer) = (request.pointee.plan, scratch.head)
        return RequestVariables.write(
            parsed.head, of: parsed.bytes, fields, parsed.trace, for: plan, client: context.client,
            isSecure: request.pointee.isHTTPS,
            headers: plan?.pointee.captures == nil ? nil : uneditedHeaders(parsed, scratch),
            copiesAll: request.pointee.upstreamNeedsVariables, into: buffer
        ).map { UnsafeRawBufferPointer(rebasing: buffer[..<$0]) }
    }

    /// Writes the head for the backends of `upstream` into `scratch.head`. Returns nil if it is too long.
    @inline(__always)
    func writeHead(
        _ parsed: ParsedRequest, _ plan: UnsafePointer<RoutePlan>?, for upstream: UnsafePointer<CompiledUpstream>,
        _ fields: borrowing HeaderFieldTable, _ cache: borrowing WorkerCache, _ scratch: borrowing HeadScratchBuffers
    ) -> UnsafeRawBufferPointer? {
        var edits = RequestHeadEdits()
        if let plan, !plan.pointee.features.isDisjoint(with: .affectingRequests) {
            guard collectEdits(parsed, plan, fields, cache, lines: scratch.lines, into: &edits) else { return nil }
            // Credentials that the route adds must not authenticate the client's requests on other routes.
            if upstream.pointee.needsPrivateConnection(for: edits.lines.connectionAuth),
                parsed.head.traits.connectionAuth != .ntlm
            {
                request.pointee.sharing = .never
            }
        }
        let buffer = scratch.head
        return RequestHeadWriter.write(
            parsed.head, of: parsed.bytes, fields: fields, context: context(for: upstream), trace: parsed.trace,
            edits: edits, into: buffer
        ).map { UnsafeRawBufferPointer(rebasing: buffer[..<$0]) }
    }

    /// Collects the route's changes to the head, including the validators of a stale cached response. Returns false if
    /// they do not fit.
    @inline(never)
    private func collectEdits(
        _ parsed: ParsedRequest, _ plan: UnsafePointer<RoutePlan>, _ fields: borrowing HeaderFieldTable,
        _ cache: borrowing WorkerCache, lines: UnsafeMutableRawBufferPointer, into edits: inout RequestHeadEdits
    ) -> Bool {
        guard
            let freeSpace = routeEdits(plan, into: lines).apply(to: parsed.head, of: parsed.bytes, fields, into: &edits)
        else { return false }
        var output = HeadWriter(freeSpace)
        if parsed.head.traits.method != .get, let rewrite = plan.pointee.rewrite,
            let variables = request.pointee.variables
        {
            let upstream = request.pointee.upstream
            let hasTLS = upstream?.pointee.backends.first?.tlsClient != nil
            // A script learns the client's scheme, and an HTTP server knows its own.
            let isSecure = upstream?.pointee.fastCGI == nil ? hasTLS : variables.isSecure
            rewrite.pointee.reverse.translateWebDAVFields(
                of: parsed, fields, variables, isSecure: isSecure, into: &output)
        }
        if !plan.pointee.features.isDisjoint(with: .affectingBodies) {
            cache.writeConditions(parsed, fields, request, plan, to: &output)
        }
        guard let written = output.bytes else { return false }
        edits.lines.add(written)
        return true
    }

    @inline(__always)
    private func routeEdits(
        _ plan: UnsafePointer<RoutePlan>, into lines: UnsafeMutableRawBufferPointer
    ) -> RouteRequestHeadEdits {
        RouteRequestHeadEdits(
            plan: plan, variables: request.pointee.variables, consumer: request.pointee.steps.authentication.consumer,
            linesBuffer: lines, forwardedToken: request.pointee.steps.authentication.forwardedToken)
    }

    @inline(__always)
    private func context(for upstream: UnsafePointer<CompiledUpstream>?) -> ForwardingContext {
        var context = context
        context.backend = upstream?.pointee.backends.first?.address.socketAddress
        return context
    }
}

extension ForwardingContext {
    func reportedScheme(_ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable) -> ReportedScheme {
        if isHTTPS(parsed, fields) { return .https }
        guard trustedField == nil else { return .http }
        let (bytes, count): (UnsafeRawBufferPointer, Int) = (parsed.bytes, parsed.head.fieldCount)
        if ClientAddressResolver.isHTTPS(bytes, fields, count: count, in: .xForwardedFor, trusted: trustedProxies) {
            return .untrustedHTTPS
        }
        return ClientAddressResolver.isHTTPS(bytes, fields, count: count, in: .forwarded, trusted: trustedProxies)
            ? .untrustedHTTPS : .http
    }

    /// Whether the client used HTTPS, either to the gateway or to a trusted proxy in front of it.
    func isHTTPS(_ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable) -> Bool {
        guard scheme == .http, let trustedField else { return scheme == .https }
        let (bytes, count) = (parsed.bytes, parsed.head.fieldCount)
        if ClientAddressResolver.isHTTPS(bytes, fields, count: count, in: trustedField, trusted: trustedProxies) {
            return true
        }
        // A node that fetches from this node's cache passes on both Forwarded and X-Forwarded-Proto, and the proxies
        // that it trusts may state HTTPS in either.
        return isFromCachePeer
            && ClientAddressResolver.isHTTPS(bytes, fields, count: count, in: .forwarded, trusted: trustedProxies)
    }
}
