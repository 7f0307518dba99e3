import Model
import Posix
import Raft
import State

/// Groups the problems of one status by their causes.
struct ProblemGrouping {
    let status: StatusDocument

    /// Merges what several nodes report alike. Each subject and summary starts with the name of its node.
    func mergingNodes(_ groups: [ProblemGroup]) -> [ProblemGroup] {
        ProblemGroup.merging(groups) { group in
            let problem = withoutReporter(group)
            return [problem.subject, problem.severity.name, problem.summary, problem.effect, problem.command ?? ""]
        } describe: { merged, members in
            let names = members.map(reporterName).joined(separator: ", ")
            merged.summary = "\(names): \(withoutReporter(members[0]).summary)"
        }
    }

    private func reporterName(of group: ProblemGroup) -> String {
        status.nodes.first { node in node.id == group.causes.first?.reporter?.number }?.name ?? ""
    }

    private func withoutReporter(_ group: ProblemGroup) -> ClusterProblem {
        let name = reporterName(of: group)
        var problem = group.problem
        problem.subject.trimPrefix("\(name) ")
        problem.summary.trimPrefix("\(name): ")
        return problem
    }

    /// Folds the loss of backends on an unreachable node's machine into that node's problem, unless it is an outage.
    func foldingIntoNodes(_ groups: [ProblemGroup], _ upstreams: [String: StatusDocument.Upstream]) -> [ProblemGroup] {
        var nodeSubjects: [String: String] = [:]
        for node in status.nodes where !node.alive {
            if let host = ClusterProblemEvaluator.host(of: node.raft) { nodeSubjects[host] = node.problemSubject }
        }
        if nodeSubjects.isEmpty { return groups }
        return ProblemGroup.merging(groups) { group in
            let down = upstreams[group.problem.subject]?.downBackends ?? []
            let hosts = Set(down.map { backend in ClusterProblemEvaluator.host(of: backend.address) ?? "" })
            guard group.problem.severity == .degraded, hosts.count == 1, let host = hosts.first else {
                return [group.problem.subject]
            }
            return [nodeSubjects[host] ?? group.problem.subject]
        } describe: { merged, members in
            let names = members.compactMap { member in upstreams[member.problem.subject]?.name }
            merged.effect += "; its machine's backends of \(ClusterProblemEvaluator.list(names)) are down too"
        }
    }

    /// Merges the problems of upstreams that have lost the same servers.
    ///
    /// - Parameter upstreams: For the subject of each such problem, its upstream.
    func mergingUpstreams(_ groups: [ProblemGroup], _ upstreams: [String: StatusDocument.Upstream]) -> [ProblemGroup] {
        guard upstreams.count > 1 else { return groups }
        let responding = status.upstreams.flatMap(\.backends).filter(\.healthy).map(\.address)
        let liveHosts = Set(Set(responding).compactMap(ClusterProblemEvaluator.host))
        // A dead machine is one cause, on however many ports it had backends.
        let lostServers: [String: [String]] = upstreams.mapValues { upstream in
            let servers = upstream.downBackends.map { backend -> String in
                guard let host = ClusterProblemEvaluator.host(of: backend.address) else { return backend.address }
                return liveHosts.contains(host) ? backend.address : host
            }
            return Set(servers).sorted()
        }
        return ProblemGroup.merging(groups) { group in
            [group.problem.severity.name] + (lostServers[group.problem.subject] ?? [group.problem.subject])
        } describe: { merged, members in
            let affected = members.compactMap { member in upstreams[member.problem.subject] }
            guard let servers = lostServers[merged.subject] else { return }
            describe(&merged, lossOf: servers, in: affected)
        }
    }

    private func describe(
        _ problem: inout ClusterProblem, lossOf servers: [String], in upstreams: [StatusDocument.Upstream]
    ) {
        let backends = upstreams.flatMap(\.downBackends)
        let addresses = Set(backends.map(\.address)).sorted()
        let lost = addresses.count == servers.count ? addresses : servers
        problem.summary =
            "\(ClusterProblemEvaluator.list(lost)) \(lost.count == 1 ? "is" : "are") down (\(backends[0].reason)) in "
            + "\(upstreams.count) upstreams: \(ClusterProblemEvaluator.list(upstreams.map(\.name)))"
        if problem.severity == .outage {
            let refusals = Set(upstreams.map(status.refusal)).sorted().joined(separator: " or ")
            problem.effect = "they have no usable backend, so clients get \(refusals)"
        } else {
            problem.effect = "their other backends get the requests"
        }
    }
}

extension StatusDocument.Node {
    var problemSubject: String { "node \(name)" }
}

extension StatusDocument.Upstream {
    /// Disabled backends are left out, because the operator already knows that they get no requests.
    var downBackends: [StatusDocument.Backend] {
        backends.filter { backend in
            !backend.healthy && backend.mode != BackendAdminMode.disabled.rawValue && !backend.isDecliningStandby
        }
    }

    /// Whether a lack of backends may be part of normal operation.
    var expectation: ProblemGroup.Expectation {
        let enabled = backends.filter { backend in backend.mode == BackendAdminMode.enabled.rawValue }
        if !backends.isEmpty, enabled.allSatisfy({ backend in backend.healthy }) { return .maintenance }
        let isWaking = scaling?.minimum == 0 && scaling?.hookFailed != true && !backends.contains(where: \.isUsable)
        return isWaking ? .waking : .unexpected
    }
}
