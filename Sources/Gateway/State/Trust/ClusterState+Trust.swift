import Model
import Posix
import Raft
import TLS

extension ClusterState {
    /// The lowest ID that no node of this cluster has ever had.
    package var unusedNodeID: NodeID {
        (1...).lazy.map { NodeID(UInt64($0)) }.first { members[$0] == nil && desiredRoles[$0] == nil }!
    }

    mutating func apply(_ change: TrustChange) -> StateCommandOutcome {
        // The level is raised before such a change is proposed. Checking it here keeps every snapshot readable.
        guard level >= TrustChange.level else { return .refused(.trust(.noAuthority)) }
        switch change.action {
        case .found(let authority, let node, let key):
            guard trust.credentials.isEmpty else { return .unchanged }
            trust.authority = authority
            trust.credentials[node] = NodeCredential(key: key)
            return .applied
        case .createToken(let token): return create(token, change)
        case .revokeToken(let id):
            guard trust.joinTokens.removeValue(forKey: id) != nil else { return .refused(.trust(.unknownToken(id))) }
            journal.append(.trustChanged(.tokenRevoked(id, author: change.author)), at: change.at)
            return .applied
        case .admit(let admission): return admit(admission, change)
        case .startRotation:
            guard trust.rotation == nil else { return .unchanged }
            trust.rotation = AuthorityRotation()
            trust.rotationCount &+= 1
            journal.append(.trustChanged(.rotationStarted(author: change.author)), at: change.at)
            return .applied
        case .rotate(let number, let step):
            guard let rotation = trust.rotation, number == trust.rotationCount else { return .unchanged }
            return apply(step, to: rotation, at: change.at)
        }
    }

    private mutating func create(_ token: JoinTokenRecord, _ change: TrustChange) -> StateCommandOutcome {
        guard trust.authority != nil else { return .refused(.trust(.noAuthority)) }
        var tokens = trust.joinTokens.filter { change.at < $0.value.expiresAt }
        guard tokens[token.id] == nil else { return .unchanged }
        guard tokens.count < ClusterTrust.Limit.joinTokens else {
            return .refused(.tooMany(what: "join tokens", limit: ClusterTrust.Limit.joinTokens))
        }
        tokens[token.id] = token
        trust.joinTokens = tokens
        journal.append(.trustChanged(.tokenCreated(token.id, author: change.author)), at: change.at)
        return .applied
    }

    /// Returns the reason why the machine cannot join, or nil if it can or already has.
    package func refusal(of admission: NodeAdmission, at time: WallTime) -> TrustRefusal? {
        if let refusal = trust.refusal(of: admission.token, for: admission.key, at: time) { return refusal }
        if trust.rotation != nil { return .rotationInProgress }
        if let known = trust.node(with: admission.key).flatMap({ members[$0] }) {
            if desiredRoles[known.id] == .removed { return .stillLeaving(name: known.name) }
            let isSame = describes(known, admission)
            return isSame ? nil : .admittedDifferently(name: known.name, raft: known.raft)
        }
        if announcedMember(for: admission) != nil { return nil }
        let others = members.values.filter { $0.id != admission.replaces && desiredRoles[$0.id] != .removed }
        if others.contains(where: { $0.name == admission.name }) { return .nameInUse(admission.name) }
        return others.filter { $0.raft == "\(admission.raft)" }.map(\.name).min().map {
            .addressInUse(admission.raft, by: $0)
        }
    }

    /// Returns the member that `members add` has announced for this machine, unless that already has a key.
    package func announcedMember(for admission: NodeAdmission) -> NodeID? {
        guard level >= ClusterTrust.announcementRequirement.level, admission.replaces == nil else { return nil }
        return members.values.filter { member in
            describes(member, admission) && member.version.isEmpty && trust.credentials[member.id] == nil
                && desiredRoles[member.id] != .removed
        }.map(\.id).min()
    }

    /// A member that was announced with a host name matches any address, because the state cannot resolve names.
    private func describes(_ member: MemberRecord, _ admission: NodeAdmission) -> Bool {
        let hasHostName: Bool = level >= ClusterTrust.announcementRequirement.level && SocketAddress(member.raft) == nil
        return member.name == admission.name && (hasHostName || member.raft == "\(admission.raft)")
    }

    /// The new member is a learner, so a machine that never starts cannot cost the cluster its quorum.
    private mutating func admit(_ admission: NodeAdmission, _ change: TrustChange) -> StateCommandOutcome {
        if let refusal = refusal(of: admission, at: change.at) { return .refused(.trust(refusal)) }
        if trust.node(with: admission.key) != nil { return .unchanged }
        if let announced = announcedMember(for: admission) {
            // With the token in its credential, the leader would promote a member that was announced as a learner.
            let token: JoinToken.ID? = desiredRoles[announced] == .learner ? nil : admission.token
            trust.credentials[announced] = NodeCredential(key: admission.key, token: token)
            trust.joinTokens[admission.token]?.usesLeft -= 1
            return .applied
        }
        guard members.count < Limit.members else { return .refused(.tooMany(what: "members", limit: Limit.members)) }
        if let replaced = admission.replaces {
            let removal = apply(MemberChangeCommand(.remove(replaced), author: change.author, at: change.at))
            if case .refused = removal { return removal }
        }
        let id = unusedNodeID
        members[id] = MemberRecord(
            id: id, name: admission.name, raft: "\(admission.raft)", admin: "\(admission.admin)", version: "")
        desiredRoles[id] = .learner
        trust.credentials[id] = NodeCredential(key: admission.key, token: admission.token)
        trust.joinTokens[admission.token]?.usesLeft -= 1
        journal.append(.memberAdded(id, name: admission.name, author: change.author), at: change.at)
        return .applied
    }

    private mutating func apply(
        _ step: TrustChange.RotationStep, to current: AuthorityRotation, at time: WallTime
    ) -> StateCommandOutcome {
        var rotation = current
        switch (step, rotation.phase) {
        case (.offer(let node, let key), .offering) where members[node] != nil && rotation.keys[node] == nil:
            rotation.keys[node] = key
            rotation.confirmed.insert(node)
        case (.issue(let authority, let certificates), .offering):
            (rotation.phase, rotation.confirmed) = (.trusting, [])
            (rotation.authority, rotation.certificates) = (authority, certificates)
        case (.confirm(let node, let phase), _) where phase == rotation.phase && rotation.certificates[node] != nil:
            rotation.confirmed.insert(node)
        case (.end(.trusting), .trusting): (rotation.phase, rotation.confirmed) = (.switching, [])
        case (.end(.switching), .switching):
            finish(rotation, at: time)
            return .applied
        case (.offer, _), (.issue, _), (.confirm, _), (.end, _): return .unchanged
        }
        trust.rotation = rotation
        return .applied
    }

    /// Join tokens end with the old CA, because whoever could read its key could also read them.
    private mutating func finish(_ rotation: AuthorityRotation, at time: WallTime) {
        let previous = trust.credentials
        trust.credentials = [:]
        for (node, key) in rotation.keys where members[node] != nil && desiredRoles[node] != .removed {
            trust.credentials[node] = NodeCredential(key: key.hash, token: previous[node]?.token)
        }
        (trust.authority, trust.rotation, trust.joinTokens) = (rotation.authority, nil, [:])
        journal.append(.trustChanged(.rotationFinished), at: time)
    }

    /// The members that joined with a token and whose node has never announced itself.
    package var unstartedMembers: [NodeID] { joinedLearners.filter { members[$0]?.version.isEmpty == true } }

    /// Returns the joined learner that should become a voter now. A cluster of two voters needs both, so it fails more
    /// often than a single one. The second node therefore waits for a third, unless it could serve without a quorum.
    package func nextVoter(reachable: Set<NodeID>, allowsTwoVoters: Bool) -> NodeID? {
        let voters = members.keys.count { desiredRoles[$0] == nil || desiredRoles[$0] == .voter }
        let ready = joinedLearners.filter { reachable.contains($0) && members[$0]?.version.isEmpty == false }
        guard voters < NodeConfiguration.maximumPeers, voters + ready.count >= (allowsTwoVoters ? 2 : 3) else {
            return nil
        }
        return ready.first
    }

    private var joinedLearners: [NodeID] {
        trust.credentials.filter { $0.value.token != nil && desiredRoles[$0.key] == .learner }.keys.sorted()
    }
}
