import HTTP
import Model
import Posix
import Raft
import State
import VirtualIPModel

/// Derives the cluster's problems from its status. This is the single source of health for `gwnode status` and its exit
/// code, the dashboard, the API and the metrics.
///
/// To add a kind of problem, either record it on the node that encounters it (`LocalNodeVitals`), or add a rule
/// here, which can inspect the whole status.
package enum ClusterProblemEvaluator {
    package static let quorumSubject: String = "quorum"
    /// Elections, restarts and brief network outages end sooner by themselves.
    static let lastResortDelay: Nanoseconds = .seconds(60)

    private static let rules: [@Sendable (StatusDocument) -> [Finding]] = [
        quorum, loneHolders, leader, configuration, addresses, nodes, certificateFiles,
        managedCertificates, blockedForwarding, missingFailover, brokenLinks, mixedTiming, wrongClocks, failedScaling,
        unavailableUpstreams, upstreamsWithoutSelection, downBackends, busyBackends, unmetNeeds,
        addressesWithoutStandby,
        unknownPreferredNodes, unclaimedExclusiveAddresses, drainedCluster,
    ]

    /// A problem that a rule has detected in the cluster status. It has no start time, because the status does not
    /// reveal one.
    struct Finding {
        var subject: String
        var severity: ClusterProblem.Severity
        var summary: String
        var effect: String
        var command: String?
        /// The upstream, if its backends are the cause.
        var upstream: StatusDocument.Upstream?
        var expectation: ProblemGroup.Expectation = .unexpected
        var concernsMembers: Bool = false
        /// An irreversible remedy, which is added to the effect once the problem has lasted for `lastResortDelay`.
        var lastResort: String?

        func group(since: WallTime) -> ProblemGroup {
            var group = ProblemGroup(
                ClusterProblem(subject, severity, summary: summary, effect: effect, command: command, since: since))
            (group.expectation, group.concernsMembers) = (upstream?.expectation ?? expectation, concernsMembers)
            if let down = upstream?.downBackends, !down.isEmpty {
                let backends = down.map { backend in ProblemCause("backend \(backend.address)") }
                if severity == .outage { group.underlyingCauses = backends } else { group.causes = backends }
            }
            return group
        }
    }

    /// Returns the problems that can be derived from `status` alone, with `now` as their start time.
    package static func problems(of status: StatusDocument, at now: WallTime) -> [ClusterProblem] {
        findings(in: status).map { finding in finding.group(since: now).problem }
    }

    static func findings(in status: StatusDocument) -> [Finding] { rules.flatMap { rule in rule(status) } }

    @Sendable private static func quorum(_ status: StatusDocument) -> [Finding] {
        if status.quorum { return [] }
        let missing = status.nodes.filter { $0.member == .voter && !$0.alive }
        let hasVoter: Bool = status.nodes.contains { $0.member == .voter && $0.alive }
        let needsNoQuorum = status.anycast == true || !status.loneHolders.isEmpty
        // A leader keeps its lease while a needed follower has a full disk.
        let isServed =
            (needsNoQuorum || !status.virtualAddresses.isEmpty)
            && status.virtualAddresses.allSatisfy { $0.holder != nil }
        let mayHoldAlone: Bool = status.withoutQuorum != nil || needsNoQuorum
        let effect =
            if isServed, missing.isEmpty, !status.loneHolders.isEmpty {
                "changes are refused. All voters run, so check their disks and network. Two voters with hold keep the "
                    + "short lease, and need a timing that suits their round trip"
            } else if isServed {
                "changes are refused"
            } else if mayHoldAlone {
                "changes are refused, and a virtual address has no holder among the reachable nodes"
            } else if missing.isEmpty {
                "no node holds the virtual addresses, and changes are refused. All voters run, so check their disks and "
                    + "network. Round trips that exceed the lease need adaptiveLease or a slower timing"
            } else {
                "no reachable node holds the virtual addresses, and changes are refused"
                    + (hasVoter ? ". If the others cannot be started, `gwnode address hold` serves from one node" : "")
            }
        let names = missing.map(\.name).joined(separator: ", ")
        return [
            Finding(
                subject: quorumSubject, severity: isServed ? .degraded : .outage,
                summary: missing.isEmpty ? "no quorum" : "no quorum: cannot reach \(names)", effect: effect,
                command: missing.first?.startCommand ?? "gwnode status --stale", concernsMembers: true,
                lastResort: isServed || mayHoldAlone || missing.isEmpty
                    ? nil : "If the others are lost for good, `gwnode force-new-cluster` continues without them")
        ]
    }

    @Sendable private static func loneHolders(_ status: StatusDocument) -> [Finding] {
        let firstExpiry = (status.certificates ?? []).compactMap(\.expiresAt).min()
        let expiry = firstExpiry.map { "; the first certificate expires on \($0.prefix(10))" } ?? ""
        let lacksVoter: Bool = status.nodes.contains { $0.member == .voter && !$0.alive }
        let remedy: String = lacksVoter ? ". If the other nodes are lost for good, make it a cluster of one" : ""
        return status.loneHolders.map { node in
            Finding(
                subject: "lone holder \(node.name)", severity: .degraded,
                summary: "\(node.name) has held virtual addresses alone since \(node.holdsAloneSince ?? "")",
                effect:
                    "it serves configuration \(status.revision); consumers, tokens, registrations, ACME renewals and "
                    + "TLS ticket keys are frozen\(expiry)\(remedy)",
                command: lacksVoter ? node.commandWithNodeFile("force-new-cluster") : "gwnode status --stale")
        }
    }

    @Sendable private static func leader(_ status: StatusDocument) -> [Finding] {
        guard status.quorum, status.leader == nil else { return [] }
        return [
            Finding(
                subject: "leader", severity: status.anycast == true ? .degraded : .outage,
                summary: "the cluster has no leader",
                effect: (status.anycast == true ? "changes wait" : "no node holds the virtual addresses")
                    + " until one is elected", command: "gwnode events")
        ]
    }

    @Sendable private static func configuration(_ status: StatusDocument) -> [Finding] {
        guard status.revision == 0 else { return [] }
        return [
            Finding(
                subject: "configuration", severity: .outage, summary: "the cluster has no gateway configuration",
                effect: "clients get no response", command: "gwnode config apply FILE")
        ]
    }

    @Sendable private static func addresses(_ status: StatusDocument) -> [Finding] {
        guard status.quorum, status.leader != nil else { return [] }
        let isExternal =
            status.nodes.allSatisfy { $0.canHoldAddresses == false } && status.nodes.contains { $0.witness != true }
        let witness = status.nodes.first { status.anycast != true && $0.id == status.leader && status.isWitness($0) }
        return status.virtualAddresses.filter { $0.holder == nil && !$0.awaitsReadyNode }.map { address in
            let subject = "virtual address \(address.address)"
            let summary = "\(subject) is not held by any node"
            if let node = status.nodes.first(where: { $0.id == address.remainsOn }) {
                return Finding(
                    subject: subject, severity: .degraded,
                    summary: "\(subject) remains on \(node.name), because no other node has claimed it",
                    effect: "clients are served only while \(node.name) runs", command: "journalctl -u gwnode")
            }
            if isExternal {
                return Finding(
                    subject: subject, severity: .warning, summary: "\(summary): all nodes have the provider \"none\"",
                    effect: "clients reach it only if something else routes it to the nodes; "
                        + "otherwise set virtualAddress in the node files")
            }
            return Finding(
                subject: subject, severity: .outage,
                summary: summary + (witness.map { ": the leader \($0.name) is a witness" } ?? ""),
                effect: "clients of this address get no response", command: "gwnode events")
        }
    }

    @Sendable private static func blockedForwarding(_ status: StatusDocument) -> [Finding] {
        status.nodes.compactMap { node in
            // Test frames of a node that is down cannot arrive, which says nothing about the network.
            let peers = status.nodes.filter { $0.alive && node.forwarding?.blockedPeers.contains($0.id) == true }
            if peers.isEmpty { return nil }
            let names = peers.map(\.name).joined(separator: ", ")
            return Finding(
                subject: "forwarding to \(node.name)", severity: .warning,
                summary: "frames forwarded by \(names) do not reach \(node.name)",
                effect: "when an address moves there from \(node.name), clients lose the connections that cannot "
                    + "migrate, such as downloads and gRPC streams; let the network pass frames with a foreign source "
                    + "address, or set forwardConnections: false in the node files")
        }
    }

    @Sendable private static func drainedCluster(_ status: StatusDocument) -> [Finding] {
        let gateways: [StatusDocument.Node] = status.nodes.filter { node in !status.isWitness(node) }
        guard gateways.count > 1, gateways.allSatisfy(\.drained) else { return [] }
        return [
            Finding(
                subject: "drained nodes", severity: .warning, summary: "all gateways are drained",
                effect: "/readyz fails on all of them, so a load balancer that follows it has no node left",
                command: "gwnode node undrain \(gateways[0].id)")
        ]
    }

    @Sendable private static func nodes(_ status: StatusDocument) -> [Finding] {
        let availability = ClusterAvailability(status)
        let tolerableFailures = min(availability.spareVoters, availability.toleratedFailures)
        return status.nodes.filter { !$0.alive }.map { node in
            let effect =
                !status.quorum || node.member != .voter
                ? node.witness == true ? "its vote is missing" : "clients of this node's own address get no response"
                : tolerableFailures > 0
                    ? "the other nodes serve clients; the cluster tolerates \(counted(tolerableFailures, "more failure"))"
                    : "the other nodes serve clients; one more failure "
                        + (availability.toleratedFailures == 0 ? "is an outage" : "stops all changes")
            return Finding(
                subject: node.problemSubject, severity: .degraded,
                summary: "\(node.name) is \(node.remedy == nil ? "unreachable" : "refused, or cut off from this node")",
                effect: effect,
                command: node.remedy
                    ?? host(of: node.raft).map { "ssh \($0) 'systemctl start gwnode; journalctl -u gwnode -n 50'" },
                expectation: node.drained || node.transition != nil ? .maintenance : .unexpected, concernsMembers: true)
        }
    }

    /// Returns the host to log in to for inspecting the node with this Raft address, or nil for a loopback address.
    static func host(of raft: String) -> String? {
        guard let hostPort = HostPort(parsing: raft), hostPort.numericAddress?.ip.isLoopback != true else {
            return nil
        }
        return hostPort.host
    }

    /// Returns the certificate file problems that nodes list in their reports.
    @Sendable private static func certificateFiles(_ status: StatusDocument) -> [Finding] {
        status.nodes.filter(\.alive).flatMap { node in
            node.problems.map { problem in
                Finding(
                    subject: "\(node.name) \(problem)", severity: .degraded, summary: "\(node.name): \(problem)",
                    effect: "clients get the previous certificate, or none",
                    command: "gwnode validate FILE")
            }
        }
    }

    /// Returns failures to obtain ACME certificates. These suggest no command, because the cluster retries
    /// automatically.
    @Sendable private static func managedCertificates(_ status: StatusDocument) -> [Finding] {
        let now = WallTime.now().description
        let findings = (status.certificates ?? []).compactMap { certificate -> Finding? in
            let validUntil = [certificate.expiresAt, certificate.listedUntil].compactMap(\.self).filter { $0 > now }
                .max()
            let hasExpired = certificate.expiresAt != nil && validUntil == nil
            guard let problem = certificate.problem ?? (hasExpired ? "the current one has expired" : nil) else {
                return nil
            }
            let (severity, effect): (ClusterProblem.Severity, String) =
                if let validUntil {
                    (.warning, "the current certificate stays in use until \(validUntil.prefix(10))")
                } else if certificate.servedOverHTTP == true {
                    (.degraded, "it is still served over plain HTTP, but its HTTPS clients are refused")
                } else {
                    (.outage, "its HTTPS clients are refused")
                }
            return Finding(
                subject: "ACME certificate \(certificate.name)", severity: severity,
                summary: "no new certificate for \(certificate.name): \(problem)",
                effect: effect + (certificate.help.map { "; \($0)" } ?? ""))
        }.sorted { $0.severity > $1.severity }
        guard findings.count > maxCertificateProblems else { return findings }
        let rest = Finding(
            subject: "ACME certificates", severity: findings[maxCertificateProblems].severity,
            summary: "no new certificate for \(counted(findings.count - maxCertificateProblems, "other name"))",
            effect: "each has its own reason", command: "gwnode status --format json")
        return findings.prefix(maxCertificateProblems) + [rest]
    }

    private static let maxCertificateProblems = 10

    /// Returns a problem for each upstream without a usable backend. Upstreams that no route uses are skipped because
    /// they affect no clients.
    @Sendable private static func unavailableUpstreams(_ status: StatusDocument) -> [Finding] {
        let needed = status.upstreams.filter { $0.routed && !$0.isScaledToZero }
        return needed.filter { !$0.backends.contains(where: \.isUsable) }.map { upstream in
            let idle = upstream.backends.first { $0.healthy && !$0.isUsable }
            let reasons = upstream.backends.map { backend in
                "\(backend.address) is \(backend.healthy ? backend.mode : "down (\(backend.reason))")"
            }
            if upstream.zeroWeight == true {
                return Finding(
                    subject: "upstream \(upstream.name)", severity: .warning,
                    summary: "upstream \(upstream.name) has no usable backend",
                    effect: "no client is affected while its weight is 0", command: "gwnode backend list")
            }
            if upstream.backends.contains(where: { $0.lastResort == true }) {
                return Finding(
                    subject: "upstream \(upstream.name)", severity: .degraded,
                    summary: "upstream \(upstream.name) uses its backends as a last resort: \(list(reasons))",
                    effect: "clients are served, but the check is wrong, or the backends are overloaded or cut off "
                        + "from most nodes",
                    command: "gwnode backend list")
            }
            // If the upstream has no backends at all, none of its DNS names has resolved to an address.
            let name = upstream.backends.isEmpty ? upstream.names?.first?.name : nil
            if upstream.backends.isEmpty, let entry = upstream.kubernetes?.first {
                let state = entry.endpoints == nil ? "has not been listed yet" : "has no ready endpoint"
                return Finding(
                    subject: "upstream \(upstream.name)", severity: .outage,
                    summary: "upstream \(upstream.name) has no backends: the Service \(entry.service) \(state)",
                    effect: "clients get \(status.refusal(by: upstream))",
                    command: KubernetesServicePort(entry.service)?.diagnosticCommand, upstream: upstream)
            }
            return Finding(
                subject: "upstream \(upstream.name)", severity: .outage,
                summary: reasons.isEmpty
                    ? "upstream \(upstream.name) has no backends\(name.map { ": \($0) has no address" } ?? "")"
                    : "upstream \(upstream.name) has no usable backend: \(list(reasons))",
                effect: "clients get \(status.refusal(by: upstream))",
                command: idle.map { "gwnode backend enable \(upstream.name) \($0.address)" }
                    ?? name.map { DNSResolutionStatus.diagnosticCommand(for: DNSName(backend: $0)) }
                    ?? (reasons.isEmpty
                        ? "gwnode backend add \(upstream.name) ADDRESS" : "gwnode backend list"),
                upstream: upstream)
        }
    }

    @Sendable private static func upstreamsWithoutSelection(_ status: StatusDocument) -> [Finding] {
        status.upstreams.filter { $0.routed && $0.lacksSelection }.map { upstream in
            Finding(
                subject: "upstream \(upstream.name)", severity: .outage,
                summary: "upstream \(upstream.name) has no selected backend: "
                    + (status.quorum
                        ? "the cluster is waiting for health checks"
                        : "without a quorum, a node chooses only if exactly one backend is healthy"),
                effect: "clients get \(status.refusal(by: upstream))", command: "gwnode backend list")
        }
    }

    @Sendable private static func busyBackends(_ status: StatusDocument) -> [Finding] {
        status.upstreams.compactMap { upstream in
            let busy = upstream.backends.filter(\.isBusy)
            if busy.isEmpty { return nil }
            return Finding(
                subject: "load on \(upstream.name)", severity: .warning,
                summary: "\(upstream.name) \(list(busy.map { "\($0.address) is too busy for its checks" }))",
                effect: "clients are served, but wait; add workers or backends", command: "gwnode backend list")
        }
    }

    /// Returns the upstreams that are degraded by unhealthy backends.
    @Sendable private static func downBackends(_ status: StatusDocument) -> [Finding] {
        let needed = Set(status.virtualAddresses.flatMap { $0.needs ?? [] })
        return status.upstreams.compactMap { upstream in
            let down = upstream.downBackends
            let usable = upstream.backends.count(where: \.isUsable)
            guard !down.isEmpty, usable > 0 || !upstream.routed && !needed.contains(upstream.name) else {
                return nil
            }
            let reasons = down.map { "\($0.address) is down (\($0.reason))" }
            return Finding(
                subject: "backends of \(upstream.name)", severity: .degraded,
                summary: "\(upstream.name) \(list(reasons))",
                effect: usable == 0
                    ? "no route uses it"
                    : down[0].selected != nil
                        ? "it cannot take over if the selected backend fails"
                        : "\(usable) of \(upstream.backends.count) backends get its requests",
                command: "gwnode backend list", upstream: upstream)
        }
    }

    @Sendable private static func failedScaling(_ status: StatusDocument) -> [Finding] {
        status.upstreams.compactMap { upstream in
            let count = upstream.backends.count(where: \.isUsable)
            guard let scaling = upstream.scaling, scaling.hookFailed == true, let desired = scaling.desired,
                desired != count
            else { return nil }
            return Finding(
                subject: "scaling of \(upstream.name)", severity: count < desired ? .degraded : .warning,
                summary: "the scaling hook has failed for upstream \(upstream.name): \(scaling.hook ?? "")",
                effect: "it has \(counted(count, "usable backend")), and needs \(desired)", command: "gwnode events")
        }
    }

    static func list(_ reasons: [String]) -> String {
        let firstReasons = reasons.prefix(3).joined(separator: ", ")
        return reasons.count > 3 ? "\(firstReasons) and \(reasons.count - 3) more" : firstReasons
    }
}

extension StatusDocument {
    package var loneHolders: [Node] { nodes.filter { $0.holdsAloneSince != nil } }
}

extension StatusDocument.Backend {
    package var isUsable: Bool { healthy && mode == BackendAdminMode.enabled.rawValue }
}
