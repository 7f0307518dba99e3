import Model
import Posix
import Raft

extension ClusterState {
    /// Applies one command. A refused command changes nothing.
    package mutating func apply(_ command: ClusterStateCommand) -> StateCommandOutcome {
        switch command {
        case .applyConfiguration(let change): apply(change)
        case .applyFiles(let change): apply(change)
        case .setBackendMode(let change): apply(change)
        case .selectBackend(let change): apply(change)
        case .reportHealth(let change): apply(change)
        case .leaderElected(let record): apply(record)
        case .virtualAddressesMoved(let record): apply(record)
        case .describeMember(let record, let time): describe(record, at: time)
        case .removeHealthReports(let nodes, let time): removeHealthReports(of: nodes, at: time)
        case .changeMember(let change): apply(change)
        case .changeTrust(let change): apply(change)
        case .cleanUpMembers(let nodes, let time): cleanUpMembers(nodes, at: time)
        case .transferLeadership(let transfer): apply(transfer)
        case .register(let change): apply(change)
        case .deregister(let change): apply(change)
        case .expireRegistrations(let serials, let time): expireRegistrations(serials, at: time)
        case .rotateTicketKeys(let entry): ticketKeys.add(entry)
        case .setStickySecret(let secret, _): setStickySecret(secret)
        case .decideScaling(let decision): apply(decision)
        case .acknowledgeScaling(let acknowledgement): apply(acknowledgement)
        case .changeLoan(let change): apply(change)
        case .changeResolvedBackends(let change): apply(change)
        case .changeKubernetesEndpoints(let change): apply(change)
        case .changeConsumer(let change): apply(change)
        case .signOut(let change): apply(change)
        case .importConsumers(let change): apply(change)
        case .changeAdminToken(let change): apply(change)
        case .purgeCache(let change): apply(change)
        case .changeCertificates(let change): apply(change)
        case .changeSecrets(let change): apply(change)
        case .changeIssuerKeys(let change): apply(change)
        case .conditional(let command, let precondition):
            if let refusal = precondition.refusal(in: self) { .refused(refusal) } else { apply(command) }
        case .recordCrash(let crash): apply(crash)
        case .updateProblems(let update): apply(update)
        case .raiseLevel(let level, let author, let time): raise(to: level, author: author, at: time)
        }
    }

    private mutating func setStickySecret(_ secret: String) -> StateCommandOutcome {
        guard stickySecret == nil else { return .unchanged }
        stickySecret = secret
        return .applied
    }

    private mutating func raise(to level: FeatureLevel, author: String, at time: WallTime) -> StateCommandOutcome {
        guard self.level < level else { return .unchanged }
        self.level = level
        journal.evictsByGroup = level >= .second
        journal.append(.levelRaised(level, author: author), at: time)
        return .applied
    }

    private mutating func apply(_ change: ConfigurationChange) -> StateCommandOutcome {
        if let expected = change.expectedRevision, expected != revision {
            return .refused(.revisionConflict(expected: expected, current: revision))
        }
        // The proposer did not know about the parts, so it has not validated them against this main file.
        guard parts.isEmpty else { return .refused(.revisionConflict(expected: .none, current: revision)) }
        recordMainFile(change, as: revision.next)
        replaceConfiguredBackends(with: change.backends, restoring: change.restoredRevision) { _ in true }
        journal.append(.configurationApplied(revision, author: change.author), at: change.at)
        return .configured(revision)
    }

    mutating func recordMainFile(_ change: ConfigurationChange, as revision: ConfigurationRevision) {
        if let configuration { appendToHistory(configuration) }
        // The level is raised before such a change is proposed. Checking it here keeps every snapshot readable.
        let pauseTolerance = level >= .fourth ? change.pauseTolerance : GatewayConfiguration.legacyPauseTolerance
        configuration = CommittedConfiguration(
            revision: revision, source: change.source, virtualAddresses: change.virtualAddresses,
            spreadsAddresses: change.spreadsAddresses, pauseTolerance: pauseTolerance, author: change.author,
            message: change.message, at: change.at)
        configuration?.hasAddressRules = change.hasAddressRules && level >= .fourth
    }

    /// Replaces the configured backends among those that `isAffected` selects. Backends that stay keep their records.
    mutating func replaceConfiguredBackends(
        with keys: [BackendKey], restoring target: ConfigurationRevision?, where isAffected: (BackendKey) -> Bool
    ) {
        removeRegistrations(configuredAs: keys)
        removeResolvedAddresses(configuredAs: keys)
        removeKubernetesEndpoints(configuredAs: keys)
        let previousBackends = backends
        backends = backends.filter { !isAffected($0.key) }
        // The level is raised before such a change is proposed. Checking it here keeps every snapshot readable.
        let configured = keys.filter { $0.address.requiredLevel <= level }
        for key in configured + registeredBackends + kubernetesEndpoints.backends + resolvedBackends.backends {
            backends[key] = previousBackends[key] ?? ReplicatedBackendState()
        }
        recordRemovedSettings(of: previousBackends)
        if let target { restoreSettings(of: target, replacing: previousBackends, where: isAffected) }
    }

    private mutating func appendToHistory(_ record: CommittedConfiguration) {
        history.append(record)
        let limit = level >= .second ? Limit.historyBytes : Limit.legacyHistoryBytes
        var bytes = history.reduce(0) { $0 + $1.source.utf8.count }
        while history.count > Limit.history || bytes > limit {
            bytes -= history.removeFirst().source.utf8.count
        }
    }

    private mutating func apply(_ change: BackendModeChange) -> StateCommandOutcome {
        guard let record = backends[change.backend] else {
            let upstreamExists = backends.keys.contains { $0.upstream == change.backend.upstream }
            return .refused(
                upstreamExists ? .unknownBackend(change.backend) : .unknownUpstream(change.backend.upstream))
        }
        if record.mode == change.mode { return .unchanged }
        if change.sparesLastBackend, isLastUsable(change.backend) { return .refused(.lastBackend(change.backend)) }
        backends[change.backend]?.mode = change.mode
        journal.append(.backendModeChanged(change.backend, change.mode, author: change.author), at: change.at)
        return .applied
    }

    /// Applies a node's health verdicts. Verdicts for backends that a newer configuration has removed are ignored,
    /// because the reporting node had not seen that configuration yet.
    private mutating func apply(_ report: HealthReportChange) -> StateCommandOutcome {
        if desiredRoles[report.node] == .removed { return .refused(.member(.previouslyRemoved(report.node))) }
        var changed = false
        for change in report.changes where backends[change.backend] != nil {
            let verdict = change.verdict.status == .unknown ? nil : change.verdict
            if setVerdict(verdict, of: report.node, on: change.backend, at: report.at) { changed = true }
        }
        return changed ? .applied : .unchanged
    }

    mutating func removeHealthReports(of nodes: [NodeID], at time: WallTime) -> StateCommandOutcome {
        var changed = false
        for key in backends.keys.sorted() {
            for node in nodes where setVerdict(nil, of: node, on: key, at: time) { changed = true }
        }
        return changed ? .applied : .unchanged
    }

    private mutating func setVerdict(
        _ verdict: HealthVerdict?, of node: NodeID, on key: BackendKey, at time: WallTime
    ) -> Bool {
        guard var record = backends[key], record.verdict(of: node) != verdict else { return false }
        let before = record.clusterVerdict(on: key).status
        record.reports.removeAll { $0.node == node }
        if let verdict {
            let index = record.reports.firstIndex { node < $0.node } ?? record.reports.endIndex
            record.reports.insert(HealthReport(node: node, verdict: verdict, since: time), at: index)
        }
        backends[key] = record
        let after = record.clusterVerdict(on: key)
        if after.status != before { journal.append(.backendHealthChanged(key, after), at: time) }
        return true
    }

    private mutating func apply(_ record: LeaderRecord) -> StateCommandOutcome {
        if let leader {
            if record.term < leader.term { return .refused(.staleTerm(record.term, current: leader.term)) }
            if record.term == leader.term { return .unchanged }
        }
        leader = record
        journal.append(.leaderElected(record.node, term: record.term), at: record.at)
        return .applied
    }

    private mutating func apply(_ record: VirtualAddressHolderRecord) -> StateCommandOutcome {
        if let current = virtualAddressHolder {
            if record.term < current.term { return .refused(.staleTerm(record.term, current: current.term)) }
            // Releasing the virtual addresses is final within a Raft term, so a claim that follows the release must
            // have been reordered in transit.
            if record.term == current.term && current.holder == nil { return .unchanged }
            if record.term == current.term && record.holder == current.holder { return .unchanged }
        }
        virtualAddressHolder = record
        let event: ClusterEvent =
            if let holder = record.holder {
                .virtualAddressesTaken(by: holder, term: record.term)
            } else {
                .virtualAddressesReleased(term: record.term)
            }
        journal.append(event, at: record.at)
        return .applied
    }

    /// Only records the leadership transfer request in the event journal. The leader of the entry's term starts the
    /// transfer when it applies the entry.
    private mutating func apply(_ transfer: LeadershipTransferRequest) -> StateCommandOutcome {
        journal.append(.leadershipTransferRequested(to: transfer.target, author: transfer.author), at: transfer.at)
        return .applied
    }

    private mutating func describe(_ record: MemberRecord, at time: WallTime) -> StateCommandOutcome {
        if desiredRoles[record.id] == .removed { return .refused(.member(.previouslyRemoved(record.id))) }
        if members[record.id] == record { return .unchanged }
        if members[record.id] == nil && members.count == Limit.members {
            return .refused(.tooMany(what: "members", limit: Limit.members))
        }
        members[record.id] = record
        journal.append(.memberDescribed(record.id, name: record.name, version: record.version), at: time)
        return .applied
    }
}
