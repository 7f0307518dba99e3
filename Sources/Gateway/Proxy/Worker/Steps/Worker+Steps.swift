import Posix

/// The steps that a route applies to a request besides forwarding it. Requests on plain routes never run this code.
///
/// For security, the order is the same for all routes: access is decided before any response is produced.
extension Worker where E: ~Copyable {
    /// Chooses the upstream of a traffic split, negotiates compression, and saves the variables that the route's
    /// templates need. Returns false if the head is too long for that.
    @inline(never)
    mutating func beginSteps(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ trace: RequestTrace, _ trustedField: ClientAddressField?, _ plan: UnsafePointer<RoutePlan>
    ) -> Bool {
        if let split = plan.pointee.split {
            request.pointee.target = split.pointee.target(for: request.pointee.address)
        }
        if let compression = plan.pointee.compression {
            request.pointee.coding = compression.pointee.coding(for: head, of: bytes, fields)
        }
        guard !plan.pointee.features.isDisjoint(with: [.facts, .rewrite]) else { return true }
        let count = RequestVariables.write(
            head, of: bytes, fields, trace, segments: plan.pointee.segments, client: request.pointee.address,
            isSecure: isHTTPS(head, request, bytes, trustedField),
            areTextsWanted: plan.pointee.features.contains(.facts), into: headBuffer)
        guard let count else { return false }
        request.pointee.facts = keptRequests.hold(copyOf: UnsafeRawBufferPointer(rebasing: headBuffer[..<count]))
        return true
    }

    /// Runs the route's steps in order: address rules, rate limits by address, CORS preflight, authentication, the
    /// remaining rate limits, and then a fixed response, a redirect or the cache lookup.
    ///
    /// - Returns: The event for a local response, or nil if the request continues or is suspended.
    @inline(never)
    mutating func takeSteps(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ trustedField: ClientAddressField?, _ trace: RequestTrace, _ plan: UnsafePointer<RoutePlan>
    ) -> ExchangeEvent? {
        if let addresses = plan.pointee.addresses, !addresses.pointee.admit(request.pointee.address) {
            return .answered(.addressRefused)
        }
        if let limits = plan.pointee.limits?.pointee, request.pointee.limitsPassed < limits.earlyCount {
            if let refusal = takeLimits(limits, upTo: limits.earlyCount, head, request, bytes, trustedField, trace) {
                return refusal
            }
            if request.pointee.wait.pause != 0 { return nil }
        }
        if let cors = plan.pointee.cors, let method = CORSRequestFields.announcedMethod(head, of: bytes, fields) {
            let origin = CORSRequestFields.find(head, of: bytes, fields)
            guard cors.pointee.allow(UnsafeRawBufferPointer(rebasing: bytes[origin.range])) else {
                return .answered(.originRefused)
            }
            var output = answerLines
            cors.pointee.writePreflight(head, of: bytes, fields, method: method, to: &output)
            return keep(output, request, for: .preflight)
        }
        if let access = plan.pointee.access?.pointee, request.pointee.consumer == nil {
            if let refusal = authenticate(access, head, request, bytes) { return refusal }
            if request.pointee.wait.pause != 0 { return nil }
        }
        if let limits = plan.pointee.limits?.pointee, request.pointee.limitsPassed < limits.rules.count {
            if let refusal = takeLimits(limits, upTo: limits.rules.count, head, request, bytes, trustedField, trace) {
                return refusal
            }
            if request.pointee.wait.pause != 0 { return nil }
        }
        switch plan.pointee.answer?.pointee {
        case nil:
            if let cache = plan.pointee.cache { askCache(cache.pointee, head, request, bytes, trustedField, trace) }
            return isDesk ? replyToNode(request) : nil
        case .given(let status, _): return .answered(.given(status))
        case .redirect(let status, let place):
            var output = answerLines
            output.write("Location: ")
            if let facts = request.pointee.knownFacts { place.writeAddress(facts, to: &output) }
            output.write("\r\n")
            return keep(output, request, for: .redirected(status))
        }
    }

    /// A writer for the extra header lines of a local response. It writes to `headBuffer`, up to the maximum size of
    /// such lines.
    var answerLines: HeadWriter {
        HeadWriter(UnsafeMutableRawBufferPointer(rebasing: headBuffer[..<BufferPool.smallCapacity]))
    }

    /// Saves the extra header lines of a local response with the request, and returns the event that sends the
    /// response.
    ///
    /// - Parameter lines: A writer obtained from `localResponseFields`.
    mutating func keep(
        _ lines: HeadWriter, _ request: UnsafeMutablePointer<Request>, for answer: LocalResponse
    ) -> ExchangeEvent {
        guard let count = lines.count else { return .invalidRequest(.targetTooLong) }
        request.pointee.kept = keptRequests.hold(copyOf: UnsafeRawBufferPointer(rebasing: headBuffer[..<count]))
        return .answered(answer)
    }

    // The following functions edit heads. The lines that they return stay valid until the next head is edited.

    /// Collects the route's changes to the request head in `edits`, including the validators of a stale cached
    /// response. Returns false if they do not fit.
    @inline(never)
    func editRequest(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ plan: UnsafePointer<RoutePlan>, into edits: inout RequestEdits
    ) -> Bool {
        guard let rest = routeEdits(request, plan).apply(to: head, of: bytes, fields, into: &edits) else {
            return false
        }
        guard request.pointee.cacheUse == .stale else { return true }
        var output = HeadWriter(rest)
        writeValidators(request, to: &output)
        guard let count = output.count else { return false }
        edits.lines.add(UnsafeRawBufferPointer(rebasing: rest[..<count]))
        return true
    }

    /// Applies the route's changes to a backend's response head. Returns the header lines to add, or nil if they do not
    /// fit.
    @inline(never)
    func editResponse(
        _ head: ResponseHead, _ request: UnsafeMutablePointer<Request>, _ source: UnsafeRawBufferPointer,
        _ plan: UnsafePointer<RoutePlan>
    ) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(linesBuffer)
        let (facts, count) = (request.pointee.knownFacts, head.fieldCount)
        plan.pointee.responseHeaders?.pointee.apply(to: fields, count: count, of: source, facts, into: &output)
        plan.pointee.securityFields?.pointee.write(besides: fields, count: count, of: source, to: &output)
        if isDesk {
            request.pointee.compression.writeForNode(to: &output)
        } else {
            request.pointee.compression.apply(to: fields, count: count, of: source, into: &output)
        }
        if plan.pointee.cache != nil { writeCacheStatus(request, to: &output) }
        if let facts {
            if let rewrite = plan.pointee.rewrite, !isDesk {
                rewrite.pointee.applyBack(
                    to: fields, count: count, of: source, facts, request.pointee.backend?.pointee.address,
                    into: &output)
            }
            if let cors = plan.pointee.cors {
                cors.pointee.drop(from: fields, count: count, of: source)
                cors.pointee.write(to: facts.origin, &output)
            }
        }
        return output.count.map { UnsafeRawBufferPointer(rebasing: linesBuffer[..<$0]) }
    }

    /// Returns the header lines that the route adds to a local response. They are omitted if they do not fit.
    @inline(never)
    func linesOfOwnAnswer(
        _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(linesBuffer)
        let facts = request.pointee.knownFacts
        plan.pointee.responseHeaders?.pointee.write(facts, ofOwnAnswerTo: &output)
        plan.pointee.securityFields?.pointee.write(besides: fields, count: 0, of: .empty, to: &output)
        if let facts { plan.pointee.cors?.pointee.write(to: facts.origin, &output) }
        return UnsafeRawBufferPointer(rebasing: linesBuffer[..<(output.count ?? 0)])
    }
}
