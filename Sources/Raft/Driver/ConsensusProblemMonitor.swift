import Posix

/// A condition that keeps a node from taking part in the cluster, described for operators.
package struct ConsensusProblem: Equatable, Sendable {
    /// A key that identifies the problem and stays the same as long as it persists.
    package var subject: String
    /// True if changes are already being rejected or the next failure would cause an outage. False for an early
    /// warning.
    package var isUrgent = true
    package var summary: String
    package var effect: String
    /// A shell command that helps to diagnose the problem.
    package var command: String?
    /// The members that accept no entries. A bad disk there explains this problem.
    package var stuckMembers: [NodeID] = []

    /// The prefix of every consensus problem's `subject`.
    package static let subjectPrefix = "consensus: "
    package static let slowDiskSubject: String = "\(subjectPrefix)slow disk"
    package static let failedStorageSubject: String = "\(subjectPrefix)failed storage"
    package static let divergenceSubject: String = "\(subjectPrefix)history"
    static let diskSubject = "\(subjectPrefix)disk"

    package var isFullDisk: Bool { subject == Self.diskSubject && isUrgent }
}

/// Checks once per second for problems that affect consensus, and logs each one when it first appears.
struct ConsensusProblemMonitor {
    private static let checkInterval = Nanoseconds.seconds(1)
    /// Longer than an election with any timing.
    private static let leaderlessTimeout = Nanoseconds.seconds(10)

    private(set) var problems: [ConsensusProblem] = []
    private(set) var nextCheck = Instant.zero
    private var stuckFollowers = StuckFollowerDetector()
    private var joinGrace: JoinGracePeriod = JoinGracePeriod()
    /// The time since which this node has reached a majority of the voters without knowing a leader.
    private var leaderlessSince: Instant?
    /// The index of the leader's snapshot that could not be loaded, and the reason.
    private var snapshot: (index: LogIndex, problem: String)?

    func isDue(at now: Instant) -> Bool { now >= nextCheck }

    mutating func record(refused snapshot: RaftSnapshot, _ problem: String) {
        self.snapshot = (snapshot.index, problem)
    }

    mutating func check(
        _ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState], implausibleTerms: [NodeID: Term],
        hasDiverged: Bool, storage: [ConsensusProblem], at now: Instant
    ) {
        nextCheck = now + Self.checkInterval
        if let index = snapshot?.index, status.applied >= index { snapshot = nil }
        let excused = joinGrace.excusedPeers(among: peers.map { peer in (peer.id, peer.refusal) }, at: now)
        var found = peers.filter { peer in !excused.contains(peer.id) }.compactMap(Self.refusalProblem)
        found += peers.filter(\.losesLargePackets).map(Self.packetLossProblem)
        found += peers.filter(\.stallsHandshakes).map(Self.stalledHandshakesProblem)
        found += peers.filter { $0.id == status.leader && $0.missesReports }.map(Self.missingReportsProblem)
        found += peers.compactMap(Self.cloneProblem) + [leaderProblem(status, peers, at: now)].compactMap(\.self)
        found += implausibleTerms.sorted { $0.key < $1.key }.map { Self.termProblem($1, of: $0, in: status.term) }
        if hasDiverged { found.append(Self.divergenceProblem) }
        found += storage + [snapshotLoadProblem, replicationProblem(status, peers, at: now)].compactMap(\.self)
        for problem in found
        where !problems.contains(where: { $0.subject == problem.subject && $0.isUrgent == problem.isUrgent }) {
            Log.warning("raft: \(problem.summary); \(problem.effect)")
        }
        problems = found
    }

    private static let divergenceProblem: ConsensusProblem = ConsensusProblem(
        subject: ConsensusProblem.divergenceSubject,
        summary: "the leader lacks changes that this node has committed; other nodes were reverted to older data",
        effect: "this node receives no changes. To accept the revert, stop it and join it again with --rejoin. To "
            + "keep its data instead, stop all nodes and run `gwnode force-new-cluster` on this one",
        command: "gwnode join-tokens create")

    private static func refusalProblem(_ peer: PeerTransport.PeerState) -> ConsensusProblem? {
        // The application reports a rollback, because the way out depends on how the cluster was set up.
        if peer.isRolledBack || peer.reportsRollback { return nil }
        let subject: String = "\(ConsensusProblem.subjectPrefix)node \(peer.id)"
        let effect: String = "it cannot vote and receives no changes"
        if peer.isOutdated {
            let summary: String = PeerRefusal.outdated(peer.id).text
            return ConsensusProblem(
                subject: subject, summary: summary, effect: "the node at \(peer.address) is refused, so \(effect)")
        }
        return peer.refusal.map {
            ConsensusProblem(subject: subject, summary: "node \(peer.id) is refused: \($0)", effect: effect)
        }
    }

    private static func cloneProblem(_ peer: PeerTransport.PeerState) -> ConsensusProblem? {
        peer.clone.map {
            ConsensusProblem(
                subject: "\(ConsensusProblem.subjectPrefix)copy of node \(peer.id)",
                summary:
                    "the machine at \($0) claims to be node \(peer.id), whose address is \(peer.address); if it is "
                    + "a copy, stop gwnode there and empty its data directory",
                effect: "it is refused", command: "ssh \($0) systemctl stop gwnode")
        }
    }

    private mutating func leaderProblem(
        _ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState], at now: Instant
    ) -> ConsensusProblem? {
        let reachable = peers.filter { $0.isConnected && $0.refusal == nil }.map(\.id) + [status.id]
        let isLeaderless =
            status.leader == nil && status.storage == .sound && status.membership.isVoter(status.id)
            && status.membership.hasMajority { reachable.contains($0) }
        leaderlessSince = isLeaderless ? leaderlessSince ?? now : nil
        guard let leaderlessSince, now - leaderlessSince >= Self.leaderlessTimeout else { return nil }
        return ConsensusProblem(
            subject: "\(ConsensusProblem.subjectPrefix)leader",
            summary: "this voter reaches a majority but follows no leader; check that the leader can connect to it",
            effect: "it receives no changes", command: "journalctl -u gwnode -n 50")
    }

    private static func packetLossProblem(_ peer: PeerTransport.PeerState) -> ConsensusProblem {
        ConsensusProblem(
            subject: "\(ConsensusProblem.subjectPrefix)packets to node \(peer.id)",
            summary:
                "node \(peer.id) receives small packets but not large ones; check the MTU of the interfaces between this node "
                + "and that one, and look for packet loss",
            effect: "it receives no changes", command: largePingCommand(peer))
    }

    private static func stalledHandshakesProblem(_ peer: PeerTransport.PeerState) -> ConsensusProblem {
        ConsensusProblem(
            subject: "\(ConsensusProblem.subjectPrefix)handshakes of node \(peer.id)",
            summary:
                "node \(peer.id) runs and connects, but its handshakes time out; unless a node is overloaded, large "
                + "packets are being lost: compare the MTUs of the nodes and switches",
            effect: "it is shown as unreachable, although it may be serving clients", command: largePingCommand(peer))
    }

    private static func missingReportsProblem(_ leader: PeerTransport.PeerState) -> ConsensusProblem {
        ConsensusProblem(
            subject: "\(ConsensusProblem.subjectPrefix)reports",
            summary:
                "the leader's heartbeats arrive, but its reports do not; compare the MTUs of the nodes and switches",
            effect: "changes may fail, and what this node says about the leader is outdated",
            command: leader.resolved.map { "ssh \($0.ip) gwnode status" })
    }

    private static func termProblem(_ claimed: Term, of node: NodeID, in term: Term) -> ConsensusProblem {
        ConsensusProblem(
            subject: "\(ConsensusProblem.subjectPrefix)term of node \(node)",
            summary:
                "node \(node) claims term \(claimed), but the cluster is in term \(term); remove it and "
                + "add it again with a new id and an empty data directory",
            effect: "the other nodes ignore it")
    }

    private var snapshotLoadProblem: ConsensusProblem? {
        snapshot.map {
            ConsensusProblem(
                subject: "\(ConsensusProblem.subjectPrefix)state",
                summary:
                    "cannot load the leader's snapshot through entry \($0.index): \($0.problem)",
                effect: "this node continues with its old state and tries again")
        }
    }

    private mutating func replicationProblem(
        _ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState], at now: Instant
    ) -> ConsensusProblem? {
        let stuck = stuckFollowers.detectStuckFollowers(status, at: now)
        if stuck.isEmpty { return nil }
        let alive: [NodeID] =
            status.peers.filter { now <= $0.lastContact + StuckFollowerDetector.livenessTimeout }.map(\.id) + [
                status.id
            ]
        let names = stuck.map { "node \($0)" }.joined(separator: " and ")
        let isBlocked = !status.membership.hasMajority { alive.contains($0) && !stuck.contains($0) }
        return ConsensusProblem(
            subject: "\(ConsensusProblem.subjectPrefix)entries",
            summary:
                "\(names) \(stuck.count == 1 ? "responds but accepts" : "respond but accept") no changes; "
                + "unless the disk is full or hangs, large packets are being lost: compare the nodes' MTUs",
            effect: isBlocked
                ? "all changes fail" : "changes succeed without it, but the cluster tolerates one fewer failure",
            command: peers.first { stuck.contains($0.id) }.map(Self.largePingCommand), stuckMembers: stuck)
    }

    private static func largePingCommand(_ peer: PeerTransport.PeerState) -> String {
        "ping -M do -s 1472 \(peer.resolved.map { "\($0.ip)" } ?? peer.address)"
    }
}
