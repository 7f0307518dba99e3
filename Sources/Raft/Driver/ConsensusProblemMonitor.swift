import Posix

/// A condition that keeps a node from taking part in the cluster, described for operators.
package struct ConsensusProblem: Equatable, Sendable {
    /// A key that identifies the problem and stays the same as long as it persists.
    package var subject: String
    /// True if changes are already being rejected or the next failure would cause an outage. False for an early
    /// warning.
    package var isPressing = true
    package var what: String
    package var effect: String
    /// A shell command that helps to diagnose the problem.
    package var command: String?

    /// The prefix of every consensus problem's `subject`.
    package static let prefix = "consensus: "
}

/// Checks once per second for problems that affect consensus, and logs each one when it first appears.
struct ConsensusProblemMonitor {
    private static let pause = Nanoseconds.seconds(1)
    /// The free disk space below which operators are warned.
    private static let scarceBytes = 64 << 20

    private(set) var all: [ConsensusProblem] = []
    private(set) var nextLook = Instant.zero
    private var progress = StuckFollowerDetector()
    private var disk = DiskSpace()
    /// The index of the leader's snapshot that could not be loaded, and the reason.
    private var snapshot: (index: LogIndex, problem: String)?
    /// The error that prevented this node's last snapshot from being saved.
    var unreadableState: BinaryDecodingError?

    func isDue(at now: Instant) -> Bool { now >= nextLook }

    mutating func note(_ room: DiskSpace) { disk = room }

    mutating func note(refused snapshot: RaftSnapshot, _ problem: String) { self.snapshot = (snapshot.index, problem) }

    /// Returns whether the disk can store `snapshot` in addition to the existing data.
    func hasRoom(for snapshot: RaftSnapshot) -> Bool { disk.files > snapshot.state.count + DiskSpaceThresholds.command }

    mutating func look(
        _ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState], disbelieved: [NodeID: Term], directory: String,
        at now: Instant
    ) {
        nextLook = now + Self.pause
        if let index = snapshot?.index, status.applied >= index { snapshot = nil }
        var found = peers.compactMap(Self.aboutRefusal) + peers.filter(\.losesLargePackets).map(Self.aboutPackets)
        found += disbelieved.sorted { $0.key < $1.key }.map { Self.aboutTerm($1, of: $0, in: status.term) }
        found += [aboutSnapshot, aboutOwnState, aboutRoom(directory), aboutProgress(status, at: now)].compactMap(\.self)
        for complaint in found
        where !all.contains(where: { $0.subject == complaint.subject && $0.isPressing == complaint.isPressing }) {
            Log.warning("raft: \(complaint.what); \(complaint.effect)")
        }
        all = found
    }

    private static func aboutRefusal(_ peer: PeerTransport.PeerState) -> ConsensusProblem? {
        peer.refusal.map {
            ConsensusProblem(
                subject: "\(ConsensusProblem.prefix)node \(peer.id)", what: "node \(peer.id) is refused: \($0)",
                effect: "it cannot vote and receives no changes")
        }
    }

    private static func aboutPackets(_ peer: PeerTransport.PeerState) -> ConsensusProblem {
        ConsensusProblem(
            subject: "\(ConsensusProblem.prefix)packets to node \(peer.id)",
            what:
                "node \(peer.id) receives small packets but not large ones; check the MTU of the interfaces between this node "
                + "and that one",
            effect: "it receives no changes",
            command: "ping -M do -s 1472 \(peer.resolved.map { "\($0.ip)" } ?? peer.address)")
    }

    private static func aboutTerm(_ claimed: Term, of node: NodeID, in term: Term) -> ConsensusProblem {
        ConsensusProblem(
            subject: "\(ConsensusProblem.prefix)term of node \(node)",
            what:
                "node \(node) claims term \(claimed), but the cluster is in term \(term); remove it and "
                + "add it again with a new id and an empty data directory",
            effect: "the other nodes ignore it")
    }

    private var aboutSnapshot: ConsensusProblem? {
        snapshot.map {
            ConsensusProblem(
                subject: "\(ConsensusProblem.prefix)state",
                what:
                    "cannot load the leader's snapshot through entry \($0.index): \($0.problem)",
                effect: "this node continues with its old state and tries again")
        }
    }

    private var aboutOwnState: ConsensusProblem? {
        unreadableState.map {
            ConsensusProblem(
                subject: "\(ConsensusProblem.prefix)snapshot",
                what: "cannot save a snapshot: \($0.problem); remove backends or consumers that are not needed",
                effect: "clients are served, but the log grows, and backups fail")
        }
    }

    private func aboutRoom(_ directory: String) -> ConsensusProblem? {
        let isFull = disk.log < DiskSpaceThresholds.full
        guard isFull || disk.files < Self.scarceBytes else { return nil }
        return ConsensusProblem(
            subject: "\(ConsensusProblem.prefix)disk", isPressing: isFull,
            what: "the disk with \(directory) is \(isFull ? "" : "nearly ")full; free some space",
            effect: isFull ? "clients are served, but changes are refused" : "once it is full, changes are refused",
            command: "df -h \(directory)")
    }

    private mutating func aboutProgress(_ status: RaftCoreStatus, at now: Instant) -> ConsensusProblem? {
        let stuck = progress.stuck(status, at: now)
        if stuck.isEmpty { return nil }
        let names = stuck.map { "node \($0)" }.joined(separator: " and ")
        let isBlocked = !status.membership.hasMajority { !stuck.contains($0) }
        return ConsensusProblem(
            subject: "\(ConsensusProblem.prefix)entries",
            what:
                "\(names) \(stuck.count == 1 ? "responds but accepts" : "respond but accept") no changes; "
                + "unless the disk is full, large packets are being lost: compare the nodes' MTUs",
            effect: isBlocked
                ? "all changes fail" : "changes succeed without it, but the cluster tolerates one fewer failure",
            command: "ping -M do -s 1472 ADDRESS")
    }
}
