import HTTP
import Model
import Posix

/// Counts one worker's finished requests for their route, upstream and consumer.
struct RequestStatistics {
    private let counters: UnsafeMutablePointer<WorkerCounters>
    private let worker: Int
    private let servesPeers: Bool

    init(_ handle: WorkerHandle, servesPeers: Bool) {
        (counters, worker, self.servesPeers) = (handle.counters, handle.index, servesPeers)
    }

    @inline(__always)
    func prefetchCounters(of plan: UnsafePointer<RoutePlan>) {
        RouteCounters(plan.pointee.counters, worker: worker).prefetchCommonLines()
    }

    @inline(__always)
    func count(_ request: UnsafeMutablePointer<Request>, at now: Instant) {
        let (status, duration) = (request.pointee.response.status, now - request.pointee.startedAt)
        let reason = request.pointee.exchange.failure?.failureReason
        let route = request.pointee.plan.map { RouteCounters($0.pointee.counters, worker: worker) }
        route?.recordRequest(status: status, duration: duration)
        let isForwarded = request.pointee.attempts.count > 0 || reason?.kind == .upstream
        let upstream = request.pointee.upstream.map { UpstreamCounters($0.pointee.counters, worker: worker) }
        if let upstream, request.pointee.cacheStatus != .hit || request.pointee.attempts.count > 0 {
            if let status = request.pointee.grpcStatus { upstream.countCall(status) }
            upstream.count(
                status: status, reason, isForwarded: isForwarded, duration: duration,
                bytesReceived: request.pointee.receivedBytes, bytesSent: request.pointee.sentBytes)
        }
        // Subrequests and other nodes' fetches have no client here. If they fail, so does the request that waits.
        guard request.pointee.client != .none, !servesPeers else { return }
        let consumer = request.pointee.steps.authentication.consumer
        if let consumer {
            counters.pointee.tallies.countRequest(
                of: consumer, isStored: request.pointee.steps.authentication.token == nil, status: status,
                isRefused: reason?.kind == .refused)
        }
        let client = ClientFingerprint(request.pointee.clientAddress, consumerHash: consumer?.pointee.hash)
        let isPlainSuccess = reason == nil && 100..<400 ~= status && !request.pointee.isGRPC
        guard isPlainSuccess || countOutcome(request, of: client, isForwarded: isForwarded, at: now) == .served else {
            return
        }
        route?.served.record(client, at: now)
        if isForwarded { upstream?.served.record(client, at: now) }
    }

    /// Counts a request whose head could not be parsed.
    @inline(never)
    func countUnrouted(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.client != .none, let reason = request.pointee.exchange.failure?.failureReason else {
            return
        }
        counters.pointee.failureReasons[reason].pointee.increase()
    }

    @inline(never)
    private func countOutcome(
        _ request: UnsafeMutablePointer<Request>, of client: ClientFingerprint, isForwarded: Bool, at now: Instant
    ) -> RequestOutcome {
        let (status, localResponse) = (request.pointee.response.status, request.pointee.exchange.failure)
        let (reason, route) = (localResponse?.failureReason, CountersID(request.pointee.plan?.pointee.counters))
        if let reason { counters.pointee.failureReasons[reason].pointee.increase() }
        if request.pointee.plan != nil, reason != nil || status >= 400 {
            let code = status == 0 ? LocalResponse.clientGone.status : min(status, ProxyStatistics.invalidStatus)
            counters.pointee.tallies.countError(route: route, status: code, reason)
        }
        let awaitedUpstream = isForwarded || request.pointee.attempts.wait.ticket != 0
        let outcome = RequestOutcome(
            status: status, localResponse, grpcStatus: request.pointee.response.grpcStatus,
            duration: now - max(request.pointee.startedAt, request.pointee.body.bufferedAt),
            awaitedUpstream: awaitedUpstream && request.pointee.exchange.requestEnded)
        if case .failed(let cause) = outcome {
            let upstream = awaitedUpstream && reason?.kind != .gateway ? request.pointee.upstream : nil
            counters.pointee.tallies.countFailure(
                cause, route: route, upstream: CountersID(upstream?.pointee.counters), client: client)
        }
        return outcome
    }
}
