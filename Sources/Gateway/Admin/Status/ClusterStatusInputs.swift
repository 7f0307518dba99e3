import Model
import Posix
import Raft
import State
import VirtualIPModel

/// Everything that one node knows about the cluster at one moment. The status document is built from it.
package struct ClusterStatusInputs: Sendable {
    /// This node's local view of a backend's health.
    package struct LocalBackend: Sendable {
        package var standing: BackendStanding
        /// The reason why passive health checking currently avoids the backend, or nil if it does not.
        package var avoidance: BackendAvoidanceReason?
        /// Whether this node has selected the backend in a `failover` upstream.
        package var isSelected: Bool

        package init(_ standing: BackendStanding, avoidance: BackendAvoidanceReason? = nil, isSelected: Bool = false) {
            self.isSelected = isSelected
            self.standing = standing
            self.avoidance = avoidance
        }

        /// The reason why this node avoids a backend that the status shows as healthy.
        fileprivate var trouble: String? {
            guard let own = standing.own, own.status == .down else { return avoidance?.description }
            return "up for the cluster, unreachable from this node: \(own.reason)"
        }
    }

    /// A node is shown as unreachable if no status report has arrived from it for this long.
    package static let reportTimeout = Nanoseconds.seconds(1)
    private static let slowReportTimeout: Nanoseconds = .seconds(3)

    package var cluster: String
    package var now: Instant
    package var node: NodeID
    package var directory: MemberDirectory
    package var leader: NodeID?
    package var hasQuorum: Bool
    /// Whether the leader's heartbeats arrive. They are small, so they may pass while its reports and entries do not.
    package var hearsLeader: Bool
    package var isStale: Bool
    /// For each name of ACME that a listed certificate serves too, its expiry in seconds since the Unix epoch.
    package var interimCertificateExpiries: [String: Int] = [:]
    package var localReport: NodeReport
    package var localSample: NodeTrafficInterval?
    package var localVitals: NodeVitals
    package var lastReports: [NodeID: LastReport]
    /// The peers to which this node has an open connection. This reveals a process exit immediately, without waiting
    /// for `reportTimeout`.
    package var connected: [NodeID]
    package var state: ClusterState
    /// The parsed form of `state.configuration`, or nil if there is no configuration yet.
    package var configuration: GatewayConfiguration?
    package var localBackends: [BackendKey: LocalBackend]
    /// The start times of problems that this node has seen before. If nil, derived problems are reported as starting
    /// now.
    package var problemStartTimes: ProblemStartTimeTracker?
    /// The peers that are rolled back, or that run while one of the two nodes refuses the other.
    package var refusedPeers: [NodeID] = []
    /// Whether the nodes belong to `gwnode demo`, which restarts those that end.
    package var isDemo: Bool = false

    package init(
        cluster: String, now: Instant, node: NodeID, directory: MemberDirectory, leader: NodeID?,
        hasQuorum: Bool, isStale: Bool, localReport: NodeReport, localSample: NodeTrafficInterval? = nil,
        localVitals: NodeVitals? = nil,
        lastReports: [NodeID: LastReport], connected: [NodeID],
        state: ClusterState, configuration: GatewayConfiguration?, localBackends: [BackendKey: LocalBackend]
    ) {
        self.cluster = cluster
        self.now = now
        self.node = node
        self.directory = directory
        self.leader = leader
        self.hasQuorum = hasQuorum
        hearsLeader = hasQuorum
        self.isStale = isStale
        self.localReport = localReport
        self.localSample = localSample
        self.localVitals = localVitals ?? NodeVitals(pid: localReport.pid)
        self.lastReports = lastReports
        self.connected = connected
        self.state = state
        self.configuration = configuration
        self.localBackends = localBackends
    }

    package func document() -> StatusDocument {
        var document = documentWithoutProblems()
        let groups = problemGroups(of: document)
        let listed = groups.listed
        document.problems = listed.map(ProblemDocument.init(group:))
        document.omittedProblems = groups.count > listed.count ? groups.count - listed.count : nil
        let older: [String] = state.level < .newest ? memberReleases.notUpgraded.map(\.description) : []
        document.olderMembers = older.isEmpty ? nil : older
        return document
    }

    package func documentWithoutProblems() -> StatusDocument {
        let routed = configuration?.routedUpstreams ?? []
        let zeroWeight: Set<String> = configuration?.zeroWeightUpstreams ?? []
        let essential: Set<String> = configuration?.essentialUpstreams ?? []
        let reports = aliveReports
        let locality = state.backendLocality
        let isAnycast = configuration?.isAnycast == true
        var document = StatusDocument(
            cluster: cluster, term: localReport.term.number, leader: leader?.number, quorum: hasQuorum,
            stale: isStale, revision: state.revision.number,
            virtualAddresses: addressDocuments(reports),
            nodes: directory.members.map(describe),
            upstreams: (configuration?.upstreams ?? []).map { upstream in
                StatusDocument.Upstream(
                    name: upstream.name, algorithm: upstream.algorithm.rawValue,
                    backends: upstream.backends.map { describe($0, of: upstream, reports, locality) },
                    queue: queue(of: upstream), scaling: scalingDocument(of: upstream),
                    routed: routed.contains(upstream.name), zeroWeight: zeroWeight.contains(upstream.name) ? true : nil,
                    dispensable: essential.contains(upstream.name) ? nil : true,
                    names: dnsNameDocuments(of: upstream),
                    kubernetes: kubernetesDocuments(of: upstream),
                    sourceAddress: upstream.sourceAddress == .node ? nil : upstream.sourceAddress.rawValue)
            })
        document.featureLevel = Int(state.level.rawValue)
        document.certificates = certificateDocuments
        document.tcpListeners = tcpListenerDocuments
        if isAnycast { document.anycast = true }
        if configuration?.withoutQuorum == .hold { document.withoutQuorum = WithoutQuorumPolicy.hold.rawValue }
        document.longLease = longLease
        addConditions(to: &document)
        addUnclaimedAddresses(to: &document)
        addForwarding(to: &document)
        let availability: ClusterAvailability = ClusterAvailability(document)
        var failover: StatusDocument.Failover = availability.failover(joinsWithTokens: state.trust.authority != nil)
        if failover.toleratedFailures > 0, availability.needsHolder {
            failover.takeoverMilliseconds = leaderVitals?.takeoverMilliseconds
        }
        document.failover = failover
        if let problem = removedAddressesProblem {
            document.failover = .init(
                toleratedFailures: 0, summary: "it needs a virtual address", command: problem.command)
        }
        return document
    }

    private var leaderVitals: NodeVitals? { leader == node ? localVitals : leader.flatMap { lastReports[$0]?.vitals } }

    private var longLease: LongLeaseStatus? { leaderVitals?.longLease }

    var aliveReports: [(node: NodeID, report: NodeReport)] {
        directory.members.compactMap { member in aliveReport(of: member.id).map { (member.id, $0) } }
    }

    /// The latest additional status, such as problems and capabilities, that each live node has reported.
    package var aliveVitals: [(node: NodeID, report: NodeVitals)] {
        aliveReports.compactMap { id, _ in
            id == node ? (id, localVitals) : lastReports[id].map { (id, $0.vitals) }
        }
    }

    func isAlive(_ id: NodeID) -> Bool { aliveReport(of: id) != nil }

    private func aliveReport(of id: NodeID) -> NodeReport? {
        if id == node { return localReport }
        let isSlowdown = longLease?.reason.isSlowdown == true
        // Its heartbeats still arrive as datagrams while its connections stall.
        if isSlowdown, id == leader { return lastReports[id]?.report }
        guard connected.contains(id), let lastReport = lastReports[id] else { return nil }
        let timeout = isSlowdown ? Self.slowReportTimeout : Self.reportTimeout
        guard now - lastReport.at < timeout || id == leader && hearsLeader else { return nil }
        return lastReport.report
    }

    private func addressDocuments(_ reports: [(node: NodeID, report: NodeReport)]) -> [StatusDocument.VirtualAddress] {
        guard let configuration else { return [] }
        let needs = AddressNeeds(configuration, state, nodes: reports.map(\.node)) { id, program in
            aliveVitals.contains { $0.node == id && $0.report.lacksCheckProgram(program) }
        }
        return configuration.virtualAddresses.map { address in
            let holders = reports.filter { $0.report.heldAddresses.contains(address) }
            // After a failover, the previous holder's last report may still list the address.
            let holder = holders.max { $0.report.term < $1.report.term }?.node
            var document = StatusDocument.VirtualAddress(
                address: address.description, holder: holder?.number,
                holders: configuration.isAnycast ? holders.map(\.node.number) : nil)
            guard let rule = configuration.addressRules[address] else { return document }
            document.prefer = rule.preferredNode
            document.exclusive = rule.isExclusive ? true : nil
            if rule.needs.isEmpty { return document }
            // Without a quorum, the replicated reports are frozen.
            let unmet =
                hasQuorum ? holder.map { needs.unmetNeeds(of: address, on: $0) } ?? [] : locallyUnmet(rule, holder)
            (document.needs, document.unmetNeeds) = (rule.needs, unmet.isEmpty ? nil : unmet)
            document.readyNodes = needs.nodes(meetingNeedsOf: address).map(\.number)
            return document
        }
    }

    private func locallyUnmet(_ rule: AddressRule, _ holder: NodeID?) -> [String] {
        rule.needs.filter { upstream in
            let verdicts = localBackends.filter { $0.key.upstream == upstream }.map(\.value.standing.own?.status)
            let concernsThisNode = holder == node || holder == nil && rule.isExclusive
            return concernsThisNode && !verdicts.isEmpty && verdicts.allSatisfy { $0 == .down }
        }
    }

    private func describe(_ member: MemberDirectory.Entry) -> StatusDocument.Node {
        let alive = aliveReport(of: member.id)
        let report = alive ?? lastReports[member.id]?.report
        let committed = aliveReports.map(\.report.commitIndex.number).max() ?? 0
        let applied = report?.appliedIndex.number
        let capabilities = member.id == node ? localVitals.capabilities : lastReports[member.id]?.capabilities
        let vitals = aliveVitals.first { $0.node == member.id }?.report
        return StatusDocument.Node(
            id: member.id.number, name: member.name, member: member.votingRole, transition: member.transition,
            drained: member.isDrained,
            role: alive?.role ?? .unreachable, alive: alive != nil,
            term: report?.term.number, commitIndex: report?.commitIndex.number, appliedIndex: applied,
            trailing: applied.map { committed > $0 ? committed - $0 : 0 }, fence: report?.fence.description,
            guard: report?.guardIdentity, engine: report?.engine.rawValue, problems: report?.problems ?? [],
            movedConnections: report?.movedConnections,
            rebuiltConnections: report?.rebuiltConnections,
            raft: member.raft, admin: member.admin,
            pid: report?.pid,
            version: report?.version, featureLevel: capabilities?.newestLevel,
            canHoldAddresses: capabilities?.canHoldAddresses, witness: capabilities?.isWitness == true ? true : nil,
            holdsAloneSince: vitals?.holdsAloneSince?.description,
            cannotHoldAlone: vitals?.reasonNotToHoldAlone,
            timing: vitals?.timing, clockOffsetSeconds: vitals?.clockOffsetSeconds,
            cannotReach: vitals?.unreachablePeers?.lasting.map(\.number),
            remedy: alive == nil ? remedy(for: member) : nil, load: vitals?.load,
            nodeFile: self.vitals(of: member.id)?.nodeFile,
            failedTransfers: vitals?.failedTransfers == 0 ? nil : vitals?.failedTransfers,
            restartsByItself: isDemo ? true : nil)
    }

    private func remedy(for member: MemberDirectory.Entry) -> String? {
        if refusedPeers.contains(member.id) {
            let subjects = [RollbackAdvice.subject, RollbackAdvice.subject(ofPeer: member.name)]
            return localVitals.problems.all.first { subjects.contains($0.subject) }?.command
                ?? StatusDocument.Node.logCommand
        }
        return localVitals.isCutOff(from: member.id, unlike: aliveVitals.map(\.report))
            ? StatusDocument.Node.firewallCommand : nil
    }

    private func describe(
        _ backend: Backend, of upstream: Upstream, _ reports: [(node: NodeID, report: NodeReport)],
        _ locality: BackendLocality
    ) -> StatusDocument.Backend {
        let key = BackendKey(upstream: upstream.name, address: backend.address)
        let record = state.backends[key] ?? ReplicatedBackendState()
        let local: LocalBackend? = localBackends[key]
        // The status is the same on all nodes whose log is current. Any other node shows what it routes by.
        let isShared: Bool = hasQuorum && local?.standing.isLogCurrent != false
        let verdict: HealthVerdict =
            isShared ? record.summaryVerdict(on: key, locality) : local?.standing.verdict ?? .unknown
        let isHealthy: Bool = verdict.status != .down
        let copies: String? = isShared && locality.isLocal(key.address) ? describeDownCopies(record) : nil
        let reason: String = (isHealthy && !verdict.isBusy ? copies ?? local?.trouble : nil) ?? verdict.reason
        let isSelected = isShared ? state.selectedBackends[key.upstream] == key.address : local?.isSelected == true
        let downOn: [UInt64] = reports.filter { record.verdict(of: $0.node)?.status == .down }.map(\.node.number)
        return StatusDocument.Backend(
            address: backend.address.description, weight: backend.weight, mode: record.mode.rawValue,
            healthy: isHealthy,
            activeRequests: reports.reduce(0) { $0 + activeRequests(at: key, on: $1.node, $1.report) },
            reason: reason + remoteEjections(ejected: key, reports),
            registration: state.registrations.key(of: backend.address, in: upstream.name)?.id,
            selected: upstream.algorithm == .failover ? isSelected : nil,
            lastResort: !isHealthy && servesAsLastResort(key, reports) ? true : nil,
            downOn: isHealthy && isShared && !downOn.isEmpty ? downOn.sorted() : nil, isBusy: verdict.isBusy)
    }

    /// What a standby could reach is of no use to clients, so only the holders count if there are any.
    func servesAsLastResort(_ backend: BackendKey, _ reports: [(node: NodeID, report: NodeReport)]) -> Bool {
        let holders = reports.filter { !$0.report.heldAddresses.isEmpty }
        return (holders.isEmpty ? reports : holders).contains { id, _ in
            vitals(of: id)?.servingLastResorts.contains(BackendFingerprint(backend)) == true
        }
    }

    func vitals(of id: NodeID) -> NodeVitals? {
        id == node ? localVitals : lastReports[id]?.vitals
    }

    private func activeRequests(at backend: BackendKey, on id: NodeID, _ report: NodeReport) -> Int {
        let count = report.activeRequests(at: backend)
        let mayBeOmitted = count == 0 && report.activeRequests.count >= NodeReport.Limit.backendsWithLongNames
        guard mayBeOmitted else { return count }
        return lastReports[id]?.vitals.activeRequests[BackendFingerprint(backend)] ?? 0
    }

    private func queue(of upstream: Upstream) -> StatusDocument.Queue? {
        let queues = aliveReports.compactMap { node, report in
            report.queues.first { $0.upstream == upstream.name }.map { (node, $0) }
        }
        if queues.isEmpty { return nil }
        let descriptions = queues.map { node, queue in
            let name = directory.members.first { $0.id == node }?.name ?? "node \(node.number)"
            return "\(queue.waiting) at \(name), where \(queue.reason(of: upstream.limits))"
        }
        return StatusDocument.Queue(
            waiting: queues.reduce(0) { $0 + $1.1.waiting }, reason: descriptions.joined(separator: "; "))
    }

    /// Returns text to append to a backend's health description, naming the other nodes whose outlier detection has
    /// ejected the backend. Each node decides on ejections independently.
    private func remoteEjections(ejected key: BackendKey, _ reports: [(node: NodeID, report: NodeReport)]) -> String {
        let others = reports.filter { $0.node != node && $0.report.hasEjected(key) }
        if others.isEmpty { return "" }
        return "; ejected by \(others.compactMap { directory[$0.node]?.name }.joined(separator: ", "))"
    }

    /// Names the nodes on which a local backend is down, with the reason of the first, or returns nil if there are none.
    private func describeDownCopies(_ record: ReplicatedBackendState) -> String? {
        let down = record.reports.filter { $0.verdict.status == .down }
        guard let first = down.first else { return nil }
        let names = down.map { directory[$0.node]?.name ?? "node \($0.node)" }
        return "down on \(names.joined(separator: ", ")): \(first.verdict.reason)"
    }

    /// The status of each certificate that the cluster obtains through ACME, or nil if there are none.
    private var certificateDocuments: [StatusDocument.Certificate]? {
        let managed = configuration?.managedNames() ?? []
        if managed.isEmpty { return nil }
        let plainNames = configuration?.namesServedUntilCertified ?? []
        return managed.map { managed in
            let entry = state.certificates.entries[managed.name]
            let failure = state.certificates.failures[managed.name]
            let isFirst = entry == nil && interimCertificateExpiries[managed.name] == nil
            return StatusDocument.Certificate(
                name: managed.name, apex: managed.identifiers.dropFirst().first,
                expiresAt: entry.map { Self.timestamp($0.notAfterSeconds) },
                renewsAt: entry.map { Self.timestamp($0.renewalSeconds) }, problem: failure?.reason,
                help: failure?.help,
                retriesAt: failure?.retryAt.description,
                listedUntil: interimCertificateExpiries[managed.name].map { Self.timestamp(Int64($0)) },
                servedOverHTTP: isFirst && plainNames.contains(managed.name) ? true : nil)
        }
    }

    private static func timestamp(_ seconds: Int64) -> String {
        WallTime(millisecondsSince1970: seconds * 1000).description
    }

    /// The resolution status of the backends' DNS names, as reported by the leader, which resolves them for the
    /// cluster. Falls back to this node's own results if the leader has sent none.
    private var dnsReports: [DNSResolutionStatus] {
        let leaderReports = aliveVitals.first { $0.node == leader }?.report.dnsReports ?? []
        return leaderReports.isEmpty ? localVitals.dnsReports : leaderReports
    }

    private func dnsNameDocuments(of upstream: Upstream) -> [StatusDocument.Name]? {
        if upstream.names.isEmpty { return nil }
        let reports = dnsReports
        return upstream.names.map { name in
            let report = reports.first { $0.name == name.name.text }
            let backends = upstream.backends.filter { backend in
                backend.name == name.serverName && (name.port == 0 || backend.address.socketAddress?.port == name.port)
            }
            let age = report?.answeredAt.map { WallTime.now().millisecondsSince1970 - $0.millisecondsSince1970 }
            return StatusDocument.Name(
                name: name.description, addresses: backends.map(\.address.description),
                ageSeconds: age.map { Int(max($0, 0) / 1000) }, problem: report?.problem)
        }
    }

    private func kubernetesDocuments(of upstream: Upstream) -> [StatusDocument.KubernetesService]? {
        if upstream.kubernetes.isEmpty { return nil }
        return upstream.kubernetes.map { entry in
            let key = KubernetesBackendKey(upstream: upstream.name, service: entry.service)
            return .init(service: entry.service.description, endpoints: state.kubernetesEndpoints[key]?.count)
        }
    }

    /// The listeners with `forwardTo`, or nil if there are none.
    private var tcpListenerDocuments: [StatusDocument.TCPListener]? {
        let reported = aliveVitals.flatMap(\.report.tcpConnections)
        let documents = (configuration?.listeners ?? []).compactMap { listener -> StatusDocument.TCPListener? in
            guard let forwarding = listener.forwarding else { return nil }
            let open = reported.filter { $0.listener == listener.name }.reduce(0) { $0 + Int($1.count) }
            return StatusDocument.TCPListener(
                name: listener.name, port: listener.port, lastPort: listener.lastPort,
                tls: forwarding.isPassthrough ? "passthrough" : listener.tls == nil ? "none" : "terminated",
                upstreams: forwarding.upstreams, connections: open)
        }
        return documents.isEmpty ? nil : documents
    }

    private var memberReleases: MemberReleases {
        let running: [(NodeID, String?)] = aliveReports.map { alive in (alive.node, alive.report.version) }
        return MemberReleases(directory, state, running: Dictionary(uniqueKeysWithValues: running))
    }
}

extension GatewayConfiguration {
    /// The names of ACME on the listeners to which clients are redirected only once there is a certificate.
    fileprivate var namesServedUntilCertified: Set<String> {
        let targets = listeners.compactMap(\.redirectCertifiedTo)
        var secure = self
        secure.listeners.removeAll { listener in !targets.contains(listener.name) }
        return Set(secure.wantedNames().map(\.name))
    }
}

/// The number of connections that one node has open on a listener with `forwardTo`.
package struct OpenTCPConnections: Equatable, Sendable {
    package var listener: String
    package var count: UInt32

    package init(listener: String, count: UInt64) {
        self.listener = listener
        self.count = UInt32(clamping: count)
    }
}

extension OpenTCPConnections: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        listener = try reader.readString("listener", limit: 64)
        count = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(listener)
        writer.write(count)
    }
}

extension StatusDocument {
    /// A listener with `forwardTo`.
    package struct TCPListener: Codable, Equatable, Sendable {
        package var name: String
        package var port: UInt16
        /// The last port of a range. Absent for a single port.
        package var lastPort: UInt16?
        /// `none`, `terminated` or `passthrough`.
        package var tls: String
        package var upstreams: [String]
        /// The number of open connections on all live nodes.
        package var connections: Int
    }

    /// The effect on clients while an upstream has no backend for them.
    package func refusal(by upstream: Upstream) -> String {
        if tcpListeners?.contains(where: { $0.upstreams.contains(upstream.name) }) == true { return "a TCP reset" }
        // Backends that are down are still tried as a last resort.
        return upstream.downBackends.isEmpty ? "503" : "502 or 503"
    }
}
