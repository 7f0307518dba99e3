import Model
import Posix
import Proxy
import Synchronization

/// The requests of one node, which pass through the real load balancer and passive health checks.
extension BackendNode {
    private static let connectTimeout: Nanoseconds = .milliseconds(1500)

    /// Sends one request, which tries another backend after a failure.
    func sendRequest(at now: Instant, using random: inout RandomSource, _ behaviour: (Int) -> Behaviour) {
        guard let table else { return }
        let upstream: CompiledUpstream = table.upstreams[0]
        var tried: TriedBackends = TriedBackends()
        while let index = upstream.pick(clientHash: 0, random: &random, tried: tried, now: now)
            ?? fallback(of: upstream, tried)
        {
            tried.insert(index)
            let counters: BackendCountersReference = upstream.backends[Int(index)].counters
            counters.pointee.requests.add(1, ordering: .relaxed)
            let failure: PassiveHealthFailure? =
                switch behaviour(Int(index)) {
                case .serving: nil
                case .fullBacklog: random.below(4) == 0 ? .connectTimedOut : nil
                case .silent: .connectTimedOut
                case .refusing, .stopping, .forbidding: .connectRefused
                case .full: .closedBeforeResponse
                case .declining, .failingRequests: .status(503)
                }
            guard let failure else {
                counters.pointee.recordAccepted(at: now)
                counters.pointee.recordResponse(after: .zero, at: now)
                return counters.pointee.recordSuccess(since: now)
            }
            let start: Instant = failure == .connectTimedOut ? now - Self.connectTimeout : now
            let attempt: BackendAttempt = BackendAttempt(backendIndex: index, startedAt: start)
            FailedAttempt(attempt, failure, at: upstream, in: table, now: now).record(avoidance: .seconds(5))
        }
    }

    private func fallback(of upstream: CompiledUpstream, _ tried: TriedBackends) -> Int32? {
        switch upstream.fallback(from: 0, tried: tried) {
        case .suspected(let index): index
        case .unreachable: routed.map { Int32($0) }.first { !tried.contains($0) }
        case .full, .allTried, .noneUsable: nil
        }
    }

    func ejections(of backend: Int) -> Int {
        table?.upstreams[0].backends[backend].counters.pointee.ejections.load(ordering: .relaxed) ?? 0
    }

    func lastResponse(of backend: Int) -> Instant {
        table?.upstreams[0].backends[backend].counters.pointee.lastResponse() ?? .zero
    }
}
