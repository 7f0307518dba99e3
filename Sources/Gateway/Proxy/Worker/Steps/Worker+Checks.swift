import HTTP
import Model
import Posix

/// The request checks that decide at once, without suspending the request, whether the gateway responds to it itself.
extension Worker where E: ~Copyable {
    /// Applies the rules that hold on every route: the body limit, the hosts that a connection may serve, the
    /// listener's redirect to HTTPS, and Max-Forwards.
    @inline(__always)
    mutating func checkRequest(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>?
    ) -> StepResult {
        let client = clients[request.pointee.client]
        if case .length(let count) = parsed.head.traits.framing, count > maxBodyBytes(request) {
            return .respond(.invalidRequest(.bodyTooLarge))
        }
        if client.pointee.isStream, isMisdirected(parsed.head, client, parsed.bytes) {
            return .respond(.invalidRequest(.misdirected))
        }
        if client.pointee.redirectPort != 0, plan?.pointee.features.contains(.bypassesListenerRedirect) != true {
            return redirectToHTTPS(parsed, port: client.pointee.redirectPort, request)
        }
        return parsed.head.maxForwards == 0 ? .respond(with: .maxForwardsReached) : .next
    }

    @inline(never)
    private mutating func redirectToHTTPS(
        _ parsed: ParsedRequest, port: UInt16, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        if parsed.head.host.isEmpty { return .respond(.invalidRequest(.missingHost)) }
        var output = localResponseFields
        HTTPSRedirectLocation.write(parsed.head, of: parsed.bytes, port: port, to: &output)
        return respond(with: .httpsRedirect, adding: output, request)
    }

    @inline(never)
    func checkClientAddress(_ rules: UnsafePointer<ClientIPAccessList>, _ request: UnsafeMutablePointer<Request>)
        -> StepResult
    {
        rules.pointee.allows(request.pointee.clientAddress) ? .next : .respond(with: .addressRefused)
    }

    /// Responds to a CORS preflight. This precedes authentication, because browsers send preflights without credentials.
    @inline(never)
    mutating func respondToPreflight(
        _ cors: UnsafePointer<CompiledCORSPolicy>, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        guard let method = CORSRequestFields.preflightMethod(parsed.head, of: parsed.bytes, fields) else {
            return .next
        }
        let origin = CORSRequestFields.origin(parsed.head, of: parsed.bytes, fields)
        guard cors.pointee.allows(UnsafeRawBufferPointer(rebasing: parsed.bytes[origin.range])) else {
            return .respond(with: .originRefused)
        }
        var output = localResponseFields
        cors.pointee.writePreflight(parsed.head, of: parsed.bytes, fields, method: method, to: &output)
        return respond(with: .preflight, adding: output, request)
    }

    /// Counts a request from a trusted proxy against the connection limit of its own client's address. Other
    /// connections were counted when they were accepted.
    @inline(__always)
    func limitRequestsPerAddress(_ request: UnsafeMutablePointer<Request>) -> StepResult {
        if clients[request.pointee.client].pointee.isPeerCounted { return .next }
        let limit = tables.current.pointee.clients.maxConnectionsPerAddress
        request.pointee.isAddressCounted = admission.tryAcquire(from: request.pointee.clientAddress, limit: limit)
        return request.pointee.isAddressCounted ? .next : .respond(with: .tooManyConnections)
    }
}
