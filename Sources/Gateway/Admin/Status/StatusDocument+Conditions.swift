import Model
import Posix
import Raft
import State
import VirtualIPModel

extension StatusDocument {
    /// A condition that keeps a running node from doing its whole job.
    package struct NodeCondition: Codable, Equatable, Sendable {
        package var name: String
        package var summary: String
        /// `all-requests`, `connections`, `some-requests`, `changes`, `votes`, `timely-votes` or `nothing`.
        package var prevents: String
        /// The affected virtual addresses. Absent if all are affected.
        package var addresses: [String]?
        /// A command that helps on that node. Absent if there is none.
        package var command: String?
    }
}

extension ClusterStatusInputs {
    func addConditions(to document: inout StatusDocument) {
        let reports: [(node: NodeID, report: NodeVitals)] = aliveVitals
        let gatewayIDs: [UInt64] = document.nodes.filter { !document.isWitness($0) }.map(\.id)
        let gateways: [NodeImpairments] = reports.filter { gatewayIDs.contains($0.node.number) }.map(
            \.report.impairments)
        let probeResults: [ClientPortProbes.Result] = reports.flatMap(\.report.portProbes.results)
        for (id, report) in reports {
            guard let index = document.nodes.firstIndex(where: { $0.id == id.number }) else { continue }
            let impairments: [NodeImpairment] = report.impairments.all
            document.nodes[index].conditions = impairments.map(StatusDocument.NodeCondition.init)
            document.nodes[index].cannotServe = impairments.first { $0.disqualifiesNode(among: gateways) }?.summary
            document.nodes[index].cannotVote =
                report.isRolledBack
                ? "was rolled back to an older copy" : impairments.first(where: \.rule.prevents.affectsVotes)?.summary
            document.nodes[index].clientPorts = report.portVerdict(of: id, probeResults).rawValue
        }
        document.readiness = document.nodes.flatMap(document.readinessEntries)
        let differing: [StatusDocument.DifferingFile] = FileDigests.differences(
            among: reports.map { id, report in (directory[id]?.name ?? "node \(id)", report.fileDigests) })
        document.differingFiles = differing.isEmpty ? nil : differing
    }
}

extension NodeVitals {
    package var isRolledBack: Bool { problems.all.contains { $0.subject == RollbackAdvice.subject } }

    fileprivate func portVerdict(of node: NodeID, _ results: [ClientPortProbes.Result]) -> ClientPortProbes.Verdict {
        if impairments.contains(.blockedPort) { return .blocked }
        let verdicts: [ClientPortProbes.Verdict] = portProbes.targets.map { results.verdict(on: $0.service, of: node) }
        return portProbes.coversAllListeners && Set(verdicts) == [.open] ? .open : .unknown
    }
}

extension NodeImpairment {
    /// If all gateways fail the same requests, such as those of one site, a failover makes nothing worse.
    fileprivate func disqualifiesNode(among gateways: [NodeImpairments]) -> Bool {
        if rule.prevents.isOutage { return true }
        let isShared: Bool = gateways.allSatisfy { gateway in gateway.all.contains(self) }
        return rule.prevents.affectsClients && !isShared
    }
}

extension StatusDocument.NodeCondition {
    package init(_ impairment: NodeImpairment) {
        name = impairment.name
        summary = impairment.summary
        prevents = impairment.rule.prevents.rawValue
        addresses = impairment.addresses.isEmpty ? nil : impairment.addresses.map(\.description)
        command = impairment.command.isEmpty ? nil : impairment.command
    }
}

extension StatusDocument.Node {
    /// Returns the command that helps with the condition that has this summary, for use on any machine.
    func command(forCondition summary: String?) -> String {
        let command: String = conditions?.first { $0.summary == summary }?.command ?? Self.logCommand
        if command.hasPrefix("gwnode ") || remoteCommand(command) == command { return command }
        // The remote shell parses the command again.
        return remoteCommand(command.contains("'") ? shellQuoted(command) : command)
    }
}
