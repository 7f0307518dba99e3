import Admin
import Model
import Posix
import Raft
import State
import Synchronization
import VirtualIP

/// Reconciles the peers' addresses with the replicated member records. On the leader, it also reconciles Raft's
/// membership with the roles that the operator has requested. Confined to the control thread.
///
/// The next step is derived from the current view each time, so a step that failed or was lost is retried.
final class MembershipController {
    private let node: NodeConfiguration
    private let view: SharedClusterStateView
    private let raft: RaftNode<GatewayRaftApplication>
    private let mover: VirtualIPMover
    private let report: LocalNodeVitals
    private var unreachable = UnreachablePeerTracker(startedAt: .now())
    /// Receives the resolved Raft addresses of the other nodes.
    private let setPeers: ([SocketAddress]) -> Void
    private let lastKnown: LastKnownMembers
    private var savedAddresses: [PeerAddress]
    private var knownDirectory: MemberDirectory?
    private let rosterFile: MemberRosterFile
    private(set) var rosters: MemberRosterExchange
    private let isStepInFlight = MembershipChangeInFlightFlag()

    private var nextHandover = Instant.zero
    private var leaving: (nodes: [NodeID], since: Instant) = ([], .zero)
    private var lastTerm = Term.zero
    private var lastHandover = Instant.zero

    private static let forgetTimeout = Nanoseconds.seconds(2)
    /// The minimum interval between leadership transfers, so that repeated transfers do not further destabilize a
    /// cluster with flapping nodes.
    private static let minHandoverInterval = Nanoseconds.seconds(3)
    /// A peer that has responded within this time counts as able to lead.
    private static let contactTimeout = Nanoseconds.seconds(1)

    init(
        node: NodeConfiguration, view: SharedClusterStateView, raft: RaftNode<GatewayRaftApplication>,
        mover: VirtualIPMover, report: LocalNodeVitals,
        setPeers: @escaping ([SocketAddress]) -> Void
    ) {
        self.node = node
        self.view = view
        self.raft = raft
        self.mover = mover
        self.report = report
        self.setPeers = setPeers
        lastKnown = LastKnownMembers(dataDirectory: node.dataDirectory)
        savedAddresses = lastKnown.load()
        rosterFile = MemberRosterFile(dataDirectory: node.dataDirectory)
        rosters = MemberRosterExchange(adopted: rosterFile.load())
    }

    /// Updates the peers' addresses and, on the leader, takes the next step toward the membership that the operator has
    /// requested. Call after every event and periodically.
    func update(_ eligibility: LeaderEligibility) {
        guard let view = view.current else { return }
        let directory = MemberDirectory(of: view, node)
        if exchangeRosters(directory, view) || directory != knownDirectory {
            knownDirectory = directory
            raft.connect(
                to: updateAddressBook(of: directory, view),
                removed: directory.removed.union(rosters.adopted?.removed ?? []))
        }
        if let status = raft.status { setPeers(status.peers.compactMap(\.resolved)) }
        let now = Instant.now()
        let heard = view.reachable(at: now) + [node.node.id]
        let peers = unreachable.update(unreachable: directory.members.map(\.id).filter { !heard.contains($0) }, at: now)
        report.update { $0.unreachablePeers = peers }
        guard !isStepInFlight.isSet else { return }
        let leavingNodes = directory.members.filter(\.losesVote).map(\.id)
        if leavingNodes != leaving.nodes { leaving = (leavingNodes, now) }
        if view.raft.role == .leader, view.raft.term != lastTerm { (lastTerm, lastHandover) = (view.raft.term, now) }
        if leavingNodes.contains(where: { view.lastReports[$0]?.report.heldAddresses.isEmpty == false }) {
            lastHandover = now
        }
        // A voter that died just before a removal was requested must not count towards the remaining majority.
        let responsive = view.raft.peers.filter {
            now - $0.lastContact < Self.contactTimeout && $0.lastContact >= leaving.since
        }.map(\.id)
        let able = Set(view.connected).intersection(responsive)
        guard
            let step = MembershipReconcileStep.next(
                for: view.state, leader: view.raft, reachable: able, eligibility: eligibility)
        else { return }
        if case .change(.remove(let node)) = step, heard.contains(node),
            RemovalDelay.applies(
                ownedConnections: view.lastReports[node]?.vitals.forwarding?.ownedConnections,
                sinceRequest: now - leaving.since, sinceHandover: now - lastHandover)
        {
            return
        }
        perform(step, at: now)
    }

    /// Returns whether the adopted roster has changed.
    private func exchangeRosters(_ directory: MemberDirectory, _ view: ClusterStateView) -> Bool {
        let previous = rosters.adopted
        let outgoing = rosters.update(
            local: MemberRoster(of: view.state, removed: directory.removed, at: view.raft.applied),
            received: view.rosters.values, view.raft, openedConnections: view.openedConnections)
        if let message = outgoing?.encoded() {
            for peer in view.connected { raft.send(peerMessage: message, to: peer) }
        }
        guard rosters.adopted != previous else { return false }
        rosterFile.save(rosters.adopted)
        return true
    }

    /// Returns the peers' Raft addresses and saves them to disk if they have changed. Addresses saved before a restart
    /// fill in for members whose addresses are not committed yet, because after a restart of all nodes those members
    /// may be needed for a majority.
    private func updateAddressBook(of directory: MemberDirectory, _ view: ClusterStateView) -> [PeerAddress] {
        var book = savedAddresses
        // A node that has just joined replays states that are older than the addresses that it was given.
        if !node.peers.isEmpty || view.state.members[node.node.id] != nil {
            book = directory.addressBook(without: node.node.id)
            let missing = Set(view.raft.membership.allMembers).subtracting(book.map(\.id))
            book += savedAddresses.filter { missing.contains($0.id) }
        }
        rosters.adopted?.update(&book, of: node.node.id)
        if !view.state.members.isEmpty, book != savedAddresses {
            lastKnown.saveInBackground(book)
            savedAddresses = book
        }
        return book
    }

    private func perform(_ step: MembershipReconcileStep, at now: Instant) {
        if case .handOver = step {
            guard now >= nextHandover else { return }
            nextHandover = now + Self.minHandoverInterval
        }
        let flag = isStepInFlight
        flag.set(true)
        switch step {
        case .change(let change):
            raft.changeMembership(change) { refusal in
                flag.set(false)
                logOutcome(change, refusal)
            }
        case .handOver(let nextLeader):
            Log.info("members: this node is drained, or being removed or demoted; asking node \(nextLeader) to lead")
            mover.handOver(to: nextLeader) { flag.set(false) }
        case .cleanUp(let nodes):
            raft.propose(ClusterStateCommand.cleanUpMembers(nodes, at: .now()).encoded(), timeout: Self.forgetTimeout) {
                _ in
                flag.set(false)
            }
        }
    }
}

/// Logs the outcome of a membership change. A refusal is logged only at debug level, because the change is retried for
/// as long as it is needed.
private func logOutcome(_ change: MembershipChange, _ refusal: MembershipChangeError?) {
    if let refusal { return Log.debug("members: \(change) must wait: \(refusal)") }
    switch change {
    case .addLearner(let node):
        Log.info("members: adding node \(node) as a learner", [.event("member-added"), .node(node.number)])
    case .addVoter(let node):
        Log.info(
            "members: adding node \(node); it becomes a voter once it has caught up",
            [.event("member-added"), .node(node.number)])
    case .promote(let node):
        Log.info("members: promoting learner \(node) to voter", [.event("member-promoted"), .node(node.number)])
    case .demote(let node):
        Log.info("members: demoting voter \(node) to learner", [.event("member-demoted"), .node(node.number)])
    case .remove(let node):
        Log.info("members: removing node \(node)", [.event("member-removed"), .node(node.number)])
    }
}

/// Marks a membership change or leadership transfer as in flight, so that no second one starts. The control thread sets
/// the flag, and the thread that completes the operation clears it.
private final class MembershipChangeInFlightFlag: Sendable {
    private let flag = Atomic(false)

    var isSet: Bool { flag.load(ordering: .acquiring) }
    func set(_ value: Bool) { flag.store(value, ordering: .releasing) }
}

extension MemberDirectory {
    /// Builds the member directory from the cluster view, or from the node file alone if there is no view yet.
    init(of view: ClusterStateView?, _ node: NodeConfiguration) {
        let nobody = Membership(voters: [])
        self.init(
            node: node, state: view?.state ?? ClusterState(), membership: view?.raft.membership ?? nobody,
            committed: view?.raft.committedMembership ?? nobody)
    }
}
