import Model
import Posix
import Raft
import State

extension ClusterStatusInputs {
    /// Returns the load on `upstream`, summed over all live nodes.
    package func load(on upstream: String) -> UpstreamLoad {
        let loads: [UpstreamLoad] = aliveReports.map { id, report in
            vitals(of: id)?.upstreamLoads[upstream] ?? load(on: upstream, ofOlderNode: id, report)
        }
        return UpstreamLoad(sumOf: loads)
    }

    private func load(on upstream: String, ofOlderNode id: NodeID, _ report: NodeReport) -> UpstreamLoad {
        var load = UpstreamLoad()
        for (backend, count) in report.activeRequests where backend.upstream == upstream { load.active += count }
        load.waiting = report.queues.first { $0.upstream == upstream && !$0.isUpstreamFull }?.waiting ?? 0
        guard let sample = trafficSample(of: id), let traffic = sample.upstreams.first(where: { $0.name == upstream })
        else { return load }
        load.failureRate = UpstreamLoad.rate(of: traffic.errors, in: sample.span)
        load.successRate = max(UpstreamLoad.rate(of: traffic.requests, in: sample.span) - load.failureRate, 0)
        load.latency = traffic.durations.quantile(0.9)
        return load
    }

    /// Counts the regular backends that get requests. `upstream.backends` must include the registered ones.
    package func workingBackends(of upstream: Upstream) -> Int {
        let (reports, locality) = (aliveReports, state.backendLocality)
        return upstream.backends.count { backend in
            let key = BackendKey(upstream: upstream.name, address: backend.address)
            let record = state.backends[key] ?? ReplicatedBackendState()
            guard !backend.isBackup, record.mode == .enabled else { return false }
            if reports.contains(where: { $0.report.hasEjected(key) }) { return false }
            return record.summaryVerdict(on: key, locality).status != .down || servesAsLastResort(key, reports)
        }
    }

    /// Returns the latest decision, with the result of the latest run of its hook.
    package func scalingDecision(for upstream: String) -> ScalingDecisionRecord? {
        guard var decision = state.scaling.entries[upstream] else { return nil }
        let runs = aliveVitals.flatMap(\.report.repeatedScalingHooks).filter { $0.number == decision.number }
        if let latest = runs.max(by: { $0.at < $1.at }) { decision.hook = latest.result }
        return decision
    }

    func scalingDocument(of upstream: Upstream) -> StatusDocument.Scaling? {
        guard let policy = upstream.scaling else { return nil }
        let record = scalingDecision(for: upstream.name)
        return StatusDocument.Scaling(
            minimum: policy.minimum, maximum: policy.maximum, desired: record?.desired, decision: record?.number,
            decidedAt: record?.at.description, hook: record?.hook?.text,
            hookFailed: record?.hook?.hasSucceeded == false ? true : nil)
    }

}
