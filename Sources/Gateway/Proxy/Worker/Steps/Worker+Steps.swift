import HTTP
import Posix

/// The steps that a route applies to a request besides forwarding it. Requests on plain routes never run this code.
///
/// For security, the order is the same for all routes: access is decided before any response is produced.
extension Worker where E: ~Copyable {
    /// Chooses the upstream of a traffic split, negotiates compression, and saves the variables that the route's
    /// templates need. Returns false if the head is too long for that.
    @inline(never)
    mutating func prepareSteps(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ trace: RequestTrace, _ trustedField: ClientAddressField?, _ plan: UnsafePointer<RoutePlan>
    ) -> Bool {
        if let split = plan.pointee.split {
            request.pointee.upstreamIndex = split.pointee.target(for: request.pointee.clientAddress)
        }
        if let compression = plan.pointee.compression {
            request.pointee.coding = compression.pointee.coding(for: head, of: bytes, fields)
        }
        guard !plan.pointee.features.isDisjoint(with: [.variables, .rewrite]) else { return true }
        let count = RequestVariables.write(
            head, of: bytes, fields, trace, segments: plan.pointee.segmentCount, client: request.pointee.clientAddress,
            isSecure: isHTTPS(head, request, bytes, trustedField),
            includesAllValues: plan.pointee.features.contains(.variables), into: headBuffer)
        guard let count else { return false }
        request.pointee.variablesBuffer = buffers.acquire(
            copying: UnsafeRawBufferPointer(rebasing: headBuffer[..<count]))
        return true
    }

    /// Runs the route's steps in order: address rules, rate limits by address, CORS preflight, authentication, the
    /// remaining rate limits, and then a fixed response, a redirect or the cache lookup.
    ///
    /// - Returns: The event for a local response, or nil if the request continues or is suspended.
    @inline(never)
    mutating func runSteps(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ trustedField: ClientAddressField?, _ trace: RequestTrace, _ plan: UnsafePointer<RoutePlan>
    ) -> ExchangeEvent? {
        if let addresses = plan.pointee.addresses, !addresses.pointee.allows(request.pointee.clientAddress) {
            return .respondedLocally(.addressRefused)
        }
        if let limits = plan.pointee.limits?.pointee, request.pointee.limitsPassed < limits.addressRuleCount {
            if let rejection = applyRateLimits(
                limits, upTo: limits.addressRuleCount, head, request, bytes, trustedField, trace)
            {
                return rejection
            }
            if request.pointee.wait.suspensionID != 0 { return nil }
        }
        if let cors = plan.pointee.cors, let method = CORSRequestFields.preflightMethod(head, of: bytes, fields) {
            let origin = CORSRequestFields.origin(head, of: bytes, fields)
            guard cors.pointee.allows(UnsafeRawBufferPointer(rebasing: bytes[origin.range])) else {
                return .respondedLocally(.originRefused)
            }
            var output = localResponseFields
            cors.pointee.writePreflight(head, of: bytes, fields, method: method, to: &output)
            return prepareLocalResponse(output, request, for: .preflight)
        }
        if let access = plan.pointee.access?.pointee, request.pointee.consumer == nil {
            if let rejection = authenticate(access, head, request, bytes) { return rejection }
            if request.pointee.wait.suspensionID != 0 { return nil }
        }
        if let limits = plan.pointee.limits?.pointee, request.pointee.limitsPassed < limits.rules.count {
            if let rejection = applyRateLimits(
                limits, upTo: limits.rules.count, head, request, bytes, trustedField, trace)
            {
                return rejection
            }
            if request.pointee.wait.suspensionID != 0 { return nil }
        }
        switch plan.pointee.localResponse?.pointee {
        case nil:
            if let cache = plan.pointee.cache { lookUpCache(cache.pointee, head, request, bytes, trustedField, trace) }
            return servesPeers ? acknowledgePeerRequest(request) : nil
        case .fixed(let status, _): return .respondedLocally(.directResponse(status))
        case .redirect(let status, let location):
            var output = localResponseFields
            output.write("Location: ")
            if let variables = request.pointee.variables { location.writeRedirectURL(variables, to: &output) }
            output.write("\r\n")
            return prepareLocalResponse(output, request, for: .redirected(status))
        }
    }

    /// A writer for the extra header lines of a local response. It writes to `headBuffer`, up to the maximum size of
    /// such lines.
    var localResponseFields: HeadWriter {
        HeadWriter(UnsafeMutableRawBufferPointer(rebasing: headBuffer[..<BufferPool.smallCapacity]))
    }

    /// Saves the extra header lines of a local response with the request, and returns the event that sends the
    /// response.
    ///
    /// - Parameter lines: A writer obtained from `localResponseFields`.
    mutating func prepareLocalResponse(
        _ lines: HeadWriter, _ request: UnsafeMutablePointer<Request>, for response: LocalResponse
    ) -> ExchangeEvent {
        guard let count = lines.count else { return .invalidRequest(.targetTooLong) }
        request.pointee.replayBuffer = buffers.acquire(copying: UnsafeRawBufferPointer(rebasing: headBuffer[..<count]))
        return .respondedLocally(response)
    }

    // The following functions edit heads. The lines that they return stay valid until the next head is edited.

    /// Collects the route's changes to the request head in `edits`, including the validators of a stale cached
    /// response. Returns false if they do not fit.
    @inline(never)
    func applyRequestEdits(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ plan: UnsafePointer<RoutePlan>, into edits: inout RequestEdits
    ) -> Bool {
        guard let freeSpace = routeEdits(request, plan).apply(to: head, of: bytes, fields, into: &edits) else {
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
        var output = HeadWriter(linesBuffer)
        let (variables, count) = (request.pointee.variables, head.fieldCount)
        plan.pointee.responseHeaders?.pointee.apply(to: fields, count: count, of: source, variables, into: &output)
        plan.pointee.securityHeaders?.pointee.write(excluding: fields, count: count, of: source, to: &output)
        if servesPeers {
            request.pointee.compression.writeForPeer(to: &output)
        } else {
            request.pointee.compression.apply(to: fields, count: count, of: source, into: &output)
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
        return output.count.map { UnsafeRawBufferPointer(rebasing: linesBuffer[..<$0]) }
    }

    /// Returns the header lines that the route adds to a local response. They are omitted if they do not fit.
    @inline(never)
    func routeFieldsForLocalResponse(
        _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(linesBuffer)
        let variables = request.pointee.variables
        plan.pointee.responseHeaders?.pointee.write(variables, toLocalResponse: &output)
        plan.pointee.securityHeaders?.pointee.write(excluding: fields, count: 0, of: .empty, to: &output)
        if let variables { plan.pointee.cors?.pointee.writeResponseFields(for: variables.origin, &output) }
        return UnsafeRawBufferPointer(rebasing: linesBuffer[..<(output.count ?? 0)])
    }
}
