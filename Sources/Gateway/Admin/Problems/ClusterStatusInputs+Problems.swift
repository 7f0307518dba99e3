import Model
import Posix
import Raft
import State
import VirtualIPModel

extension ClusterStatusInputs {
    /// Returns the problems that the status lists, for callers that do not need the rest of it.
    package func currentProblems() -> ClusterProblemList {
        var list = ClusterProblemList()
        for group in problemGroups(of: documentWithoutProblems()).listed { list.record(group.problem) }
        return list
    }

    /// Returns all current problems, most severe first: those derived from `status` and those that live nodes have
    /// reported.
    package func problemGroups(of status: StatusDocument) -> [ProblemGroup] {
        let reported = reportedProblems(status)
        let findings = findings(in: status, besides: reported)
        let time = WallTime.now()
        var groups = reported + findings.map { finding in finding.group(since: time) }
        if let backdated = problemStartTimes?.backdate(groups.map(\.problem), at: now) {
            for index in groups.indices { groups[index].problem = backdated[index] }
        }
        for (index, finding) in zip(reported.count..., findings) {
            let hasLasted: Bool = time >= groups[index].problem.since + ClusterProblemEvaluator.lastResortDelay
            if hasLasted, let lastResort = finding.lastResort { groups[index].problem.effect += ". \(lastResort)" }
        }
        var upstreams: [String: StatusDocument.Upstream] = [:]
        for finding in findings where finding.upstream?.downBackends.isEmpty == false {
            upstreams[finding.subject] = finding.upstream
        }
        let grouping = ProblemGrouping(status: status)
        let ofNodes = grouping.mergingNodes(Array(groups[..<reported.count]))
        let derived = grouping.foldingIntoNodes(Array(groups[reported.count...]), upstreams)
        let ofCluster = grouping.mergingUpstreams(derived, upstreams)
        return (ofNodes + ofCluster).bySeverity
    }

    private func reportedProblems(_ status: StatusDocument) -> [ProblemGroup] {
        var reported: [ProblemGroup] = removedAddressesProblem.map { problem in [ProblemGroup(problem)] } ?? []
        for (id, vitals) in aliveVitals {
            let member: StatusDocument.Node? = status.nodes.first { $0.id == id.number }
            let name = member?.name ?? "node \(id)"
            let disqualifying: NodeImpairment? = vitals.impairments.all.first {
                $0.summary == member?.cannotServe
            }
            for var problem in vitals.problems.all {
                if problem.subject == disqualifying?.subject { problem.severity = max(problem.severity, .degraded) }
                let isCrashLoop = problem.subject == ProblemGroup.crashLoopSubject
                problem.subject = "\(name) \(problem.subject)"
                problem.summary = "\(name): \(problem.summary)"
                var group = ProblemGroup(problem, reporter: id)
                if isCrashLoop { group.expectation = .recurring }
                if member?.drained == true, problem.severity < .outage { group.expectation = .maintenance }
                reported.append(group)
            }
        }
        return reported
    }

    private func findings(in status: StatusDocument, besides reported: [ProblemGroup])
        -> [ClusterProblemEvaluator.Finding]
    {
        var findings = ClusterProblemEvaluator.findings(in: status).filter { finding in
            // Skip problems that a node has already reported in detail. A node sends each certificate problem twice: in
            // its `NodeVitals` and in its `NodeReport`.
            finding.upstream != nil || !reported.contains { group in group.problem.summary.contains(finding.summary) }
        }
        findings += reachFindings(in: status)
        if let unconfirmed = unconfirmedViewFinding(in: status) {
            findings = findings.map { $0.subject == ClusterProblemEvaluator.quorumSubject ? unconfirmed : $0 }
        }
        if localVitals.isRolledBack {
            // These commands follow from an outdated view, and one of them would expel the intact node.
            for index in findings.indices { findings[index].command = nil }
        }
        return findings
    }

    /// A follower that lacks the leader's reports or entries cannot tell whether there is a quorum, or who holds an address.
    private func unconfirmedViewFinding(in status: StatusDocument) -> ClusterProblemEvaluator.Finding? {
        guard hearsLeader, let leader, leader != node, status.longLease?.reason.isSlowdown != true,
            let member = status.nodes.first(where: { $0.id == leader.number })
        else { return nil }
        if let last = lastReports[leader], now - last.at < Self.reportTimeout,
            last.report.commitIndex <= localReport.commitIndex
        {
            return nil
        }
        return ClusterProblemEvaluator.Finding(
            subject: "unconfirmed view", severity: .degraded,
            summary: "this node hears the leader \(member.name), but lacks its reports or changes",
            effect:
                "this status may be outdated; unless this node's disk hangs, compare the MTUs of nodes and switches",
            command: member.remoteCommand("gwnode status"))
    }
}
