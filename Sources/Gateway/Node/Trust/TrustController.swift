import Admin
import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// Keeps this node's certificate and its peers' keys in line with the replicated state, and takes the node through a
/// rotation. On the leader, it also promotes the nodes that have joined. Confined to the control thread.
///
/// The next proposal is derived from the current state each time, so a lost one is repeated.
package final class TrustController {
    /// A member that has joined but never started blocks a name and an address.
    package static let startTimeout = Nanoseconds.seconds(15 * 60)
    private static let proposalInterval = Nanoseconds.milliseconds(200)
    private static let proposalTimeout = Nanoseconds.seconds(2)
    private static let retryInterval = Nanoseconds.seconds(1)
    private static let author = "the leader"

    private enum Subject: String {
        case files = "node certificate"
        case rotation = "CA rotation"
    }

    private let context: NodeContext
    private let proposer: AutomaticProposalSubmitter
    private let encryption: EncryptionKeyController
    private let files: NodeTrustFiles
    private var adopted: ClusterTrust?
    private var adoptedRoster: MemberRoster?
    private var nextAdoption = Instant.zero
    private var nextProposal = Instant.zero
    private var unstartedSince: [NodeID: Instant] = [:]

    private var node: NodeConfiguration { context.configuration }
    private var report: LocalNodeVitals { context.dataPlane.vitals }

    init(_ context: NodeContext, _ proposer: AutomaticProposalSubmitter, _ encryption: EncryptionKeyController) {
        self.context = context
        self.proposer = proposer
        self.encryption = encryption
        files = NodeTrustFiles(dataDirectory: context.configuration.dataDirectory)
    }

    /// - Parameter roster: The members according to a peer whose log is ahead of this node's.
    func update(_ roster: MemberRoster?) {
        let now = Instant.now()
        guard now >= nextAdoption else { return }
        do throws(TLSError) {
            if roster != adoptedRoster {
                if roster != nil, let saved = try files.loadSettings() { try install(saved, roster) }
                (adopted, adoptedRoster) = (nil, roster)
            }
            // A node that has just joined replays states from before its admission, which are older than its files.
            guard let view = context.view.current, !view.raft.isReplaying, let state = view.served,
                state.members[node.node.id] != nil,
                state.trust.authority == nil || state.trust.credentials[node.node.id] != nil
            else { return }
            if state.trust != adopted {
                try adopt(state.trust)
                nextProposal = now
            }
            guard now >= nextProposal else { return }
            nextProposal = now + Self.proposalInterval
            reportRotation(view)
            if view.raft.hasQuorum, view.state.trust == adopted, let command = try nextCommand(view, at: now) {
                proposer.propose(command, timeout: Self.proposalTimeout) {}
            }
            report.resolveProblem(Subject.files.rawValue)
        } catch {
            nextAdoption = now + Self.retryInterval
            report.recordProblem(
                Subject.files.rawValue, .degraded, summary: "cannot update the node's certificate files: \(error)",
                effect: "it refuses new members, and a CA rotation cannot finish", command: "ls -l \(files.directory)")
        }
    }

    private func adopt(_ trust: ClusterTrust) throws(TLSError) {
        guard let plan = NodeTrustPlan(for: node.node.id, in: trust, hasOwnCertificate: node.certificate != nil) else {
            return adopted = trust
        }
        var authorities = plan.authorities
        if plan.trustsNodeFile, let own = node.certificate {
            authorities += try PEMFile.certificates(own.authority).flatMap(\.pem)
        }
        try files.save(authorities: authorities)
        if let certificate = plan.newCertificate { try files.install(certificate, forKey: trust.rotationCount) }
        let settings = NodeTrustFiles.Settings(usesIssuedCertificate: !plan.presentsNodeFile, policy: plan.policy)
        try install(settings, adoptedRoster)
        files.removePendingKey(NodeTrustFiles.joinKeyNumber)
        if trust.rotation == nil { files.removePendingKey(trust.rotationCount) }
        adopted = trust
    }

    private func install(_ settings: NodeTrustFiles.Settings, _ roster: MemberRoster?) throws(TLSError) {
        var settings = settings
        roster?.update(&settings.policy)
        guard try context.raft.secure(with: files.certificate(for: settings, of: node), settings.policy) else {
            throw TLSError("the node is overloaded")
        }
        try files.save(settings)
    }

    private func nextCommand(_ view: ClusterStateView, at now: Instant) throws(TLSError) -> ClusterStateCommand? {
        if let rotation = view.state.trust.rotation, let step = try nextStep(of: rotation, view) {
            return .changeTrust(
                TrustChange(.rotate(view.state.trust.rotationCount, step), author: node.node.name, at: .now()))
        }
        let unstarted = view.raft.role == .leader ? view.state.unstartedMembers : []
        unstartedSince = Dictionary(unstarted.map { ($0, unstartedSince[$0] ?? now) }) { first, _ in first }
        guard view.raft.role == .leader else { return nil }
        // A witness that is the only voter serves nobody, so the first gateway cannot wait for a third node.
        let needsGateway =
            node.isWitness && view.connected.contains { view.lastReports[$0]?.vitals.canHoldAddresses == true }
        let voter = view.state.nextVoter(
            reachable: Set(view.connected),
            allowsTwoVoters: needsGateway || context.dataPlane.configuration?.withoutQuorum == .hold)
        let overdue = unstartedSince.filter { now - $0.value >= Self.startTimeout }.keys.min()
        let request = voter.map(MemberChangeCommand.Request.promote) ?? overdue.map { .remove($0) }
        return request.map { .changeMember(MemberChangeCommand($0, author: Self.author, at: .now())) }
    }

    private func nextStep(
        of rotation: AuthorityRotation, _ view: ClusterStateView
    ) throws(TLSError) -> TrustChange.RotationStep? {
        let id = node.node.id
        let pending = rotation.pending(in: MemberDirectory(of: view, node)).map(\.id)
        switch rotation.phase {
        case .offering where pending.contains(id):
            return .offer(id, try files.pendingKey(view.state.trust.rotationCount).publicKey)
        case .offering: return pending.isEmpty ? try issue(rotation, view.state) : nil
        case .trusting, .switching:
            if pending.isEmpty { return view.raft.role == .leader ? .end(rotation.phase) : nil }
            // Once the rotation ends, all connections without TLS are closed at the same time.
            let mustReconnect =
                rotation.phase == .switching && context.raft.status?.peers.contains(where: \.usesPlaintext) != false
            return pending.contains(id) && !mustReconnect ? .confirm(id, rotation.phase) : nil
        }
    }

    /// Every node that has the encryption key tries this, and the first one wins. Without TLS between the nodes, the
    /// leader may not have that key.
    private func issue(_ rotation: AuthorityRotation, _ state: ClusterState) throws(TLSError) -> TrustChange
        .RotationStep?
    {
        let keyring = context.dataPlane.keyring
        // A cluster's first key takes over only when a majority has it, which needs the TLS that this step brings.
        // So does the replacement for a key that a restore has lost.
        let id: UInt64? = encryption.replacementKeyID ?? state.encryptionKeyID ?? state.secrets.nextKeyID
        guard let key = id.flatMap({ keyring.keys[$0] }) else { return nil }
        let authority = try ClusterAuthority.generate(sealedWith: key)
        guard let signer = try authority.signer(keyring.open) else { return nil }
        var certificates: [NodeID: [UInt8]] = [:]
        for (id, key) in rotation.keys {
            guard let member = state.members[id] else { continue }
            certificates[id] = try signer.certify(key, of: member, in: node.cluster)
        }
        return .issue(authority, certificates)
    }

    /// Only the leader reports this, because it concerns the whole cluster.
    private func reportRotation(_ view: ClusterStateView) {
        guard view.raft.role == .leader, let rotation = view.state.trust.rotation else {
            return report.resolveProblem(Subject.rotation.rawValue)
        }
        let names = rotation.pending(in: MemberDirectory(of: view, node)).map(\.name).joined(separator: ", ")
        let verb: String = view.state.trust.authority == nil ? "creating" : "replacing"
        report.recordProblem(
            Subject.rotation.rawValue, .warning,
            summary: "the cluster is \(verb) its CA" + (names.isEmpty ? "" : ", and waits for \(names)"),
            effect: "no machine can join until all members have taken part; start or remove those that are down",
            command: "gwnode members list")
    }
}
