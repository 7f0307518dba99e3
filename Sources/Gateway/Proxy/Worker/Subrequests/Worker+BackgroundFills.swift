import HTTP
import Model
import Posix

/// A cache fill that a subrequest performs, so that no client waits for it.
final class BackgroundCacheFill {
    let fill: CacheFill
    /// The subrequest keeps the routing table alive that owns the plan.
    let plan: UnsafePointer<RoutePlan>
    let stale: CachedResponse?
    /// Whether the response is complete when the backend closes the connection.
    var endsAtClose = false

    init(_ fill: CacheFill, on plan: UnsafePointer<RoutePlan>, revalidating stale: CachedResponse?) {
        self.fill = fill
        self.plan = plan
        self.stale = stale
    }
}

/// Background fills, which revalidate a response under `stale-while-revalidate`, or fetch all of a response of which a
/// client has asked for a part. The backend gets the head that was written for that client.
extension Worker where E: ~Copyable {
    /// The time limit of a background fill if its upstream has no total timeout.
    private static var backgroundFillTimeout: Nanoseconds { .seconds(600) }

    /// Hands a fill to a subrequest. Returns false if the worker has too many of them.
    mutating func startBackgroundFill(
        _ fill: CacheFill, revalidating stale: CachedResponse?, for request: UnsafeMutablePointer<Request>
    ) -> Bool {
        // A request that has moved to a newer table no longer knows its upstream in the table that owns its plan.
        guard subrequests.cacheFetchCount < WorkerSubrequests.maxCacheFetches, request.pointee.planTable == nil,
            let table = request.pointee.table, let plan = request.pointee.plan, let upstream = request.pointee.upstream
        else { return false }
        fill.requestWholeResponse()
        var output = HeadWriter(
            UnsafeMutableRawBufferPointer(rebasing: scratch.response[..<LocalResponseWriter.headCapacity]))
        fill.requestHead.withUnsafeBytes { output.write(0..<$0.count - 2, of: $0) }
        stale?.writeValidators(to: &output)
        output.write("\r\n")
        let background = BackgroundCacheFill(fill, on: plan, revalidating: stale)
        guard let head = output.bytes,
            startSubrequest(
                .backgroundFill(.passUnretained(background)), head,
                to: .upstream(request.pointee.attempts.upstreamIndex, of: table),
                timeout: upstream.pointee.timeouts.total ?? Self.backgroundFillTimeout, for: request)
        else { return false }
        _ = Unmanaged.passRetained(background)
        return true
    }

    /// Handles the response head of a background fill. Returns false if the body is not wanted.
    mutating func acceptBackgroundResponse(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ firstBodyPart: BodyDecodeResult?,
        for background: BackgroundCacheFill, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        let (plan, status) = (background.plan, head.traits.status)
        guard
            let admission = CacheAdmission(
                background.fill, plan, backend: request.pointee.backend?.pointee.address, at: now)
        else { return false }
        var outcome = CacheFill.Outcome.refused(status: status)
        if status == 304, let stale = background.stale, stale.hasValidators {
            outcome = admission.freshen(stale, by: head, source, fields, using: scratch.response).outcome
            counters.pointee.cacheRevalidations.increase()
        } else if status < 500, plan.pointee.errorPages?.pointee.replacesBackendResponse(withStatus: status) != true {
            request.pointee.response.coding = background.fill.coding
            if let rules = plan.pointee.compression {
                var compressed = head
                startCompression(by: rules.pointee, &compressed, source, firstBodyPart, request)
            }
            background.endsAtClose = head.traits.framing == .untilClose
            if (try? cache.accept(head, source, fields, by: admission, request, at: now)) != nil { return true }
        }
        endBackgroundFill(request, outcome)
        return false
    }

    /// Compresses and stores the next part of the body. Returns false if the rest is not wanted.
    mutating func appendBackgroundBody(
        _ data: UnsafeRawBufferPointer, isComplete: Bool, to background: BackgroundCacheFill,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        var data = data
        if let filter = request.pointee.response.filter, filter.pointee.encoder != nil {
            filterOutput.reset(headroom: 0)
            guard compress(data, isComplete ? .finish : .process, filter, request) else { return false }
            data = filterOutput.bytes
        }
        let limit = background.plan.pointee.cache?.pointee.maxObjectBytes ?? 0
        guard let outcome = cache.append(data, isComplete: isComplete, to: background.fill, limit: limit, at: now)
        else { return true }
        endBackgroundFill(request, outcome)
        return isComplete
    }

    /// Ends a background fill whose exchange has ended first.
    mutating func finishBackgroundFill(_ background: BackgroundCacheFill, _ request: UnsafeMutablePointer<Request>) {
        let failure = request.pointee.exchange.failure
        if failure == nil, background.endsAtClose {
            _ = appendBackgroundBody(.empty, isComplete: true, to: background, request)
        }
        endBackgroundFill(request, failure == nil ? .uncacheable(replacingWith: nil) : .unfinished(failure, status: 0))
    }

    private mutating func endBackgroundFill(_ request: UnsafeMutablePointer<Request>, _ outcome: CacheFill.Outcome) {
        guard let subrequest = request.pointee.subrequest,
            case .backgroundFill(let reference) = subrequest.pointee.purpose
        else { return }
        subrequests.markFinished(subrequest)
        cache.finish(reference.takeRetainedValue().fill, outcome, at: now)
    }
}
