import Posix
import Raft
import VirtualIPModel

/// The replicated state together with its position in the log. Every reader of the log applies entries through it.
package struct ReplicatedStateMachine: Sendable {
    package private(set) var state = ReplicatedState()
    /// The index of the last command that was applied to `state`.
    package private(set) var index = LogIndex.zero
    /// The log index of the last command, such as a configuration change, that must still be in effect if this node
    /// restarts and finds no quorum.
    package private(set) var lastDurableChange = LogIndex.zero

    package init() {}

    package init(snapshot: [UInt8], through index: LogIndex) throws(BinaryDecodingError) {
        state = try ReplicatedState(decoding: snapshot)
        self.index = index
        lastDurableChange = index
    }

    /// Applies one command. Throws, and changes nothing, if the command may come from a newer version.
    ///
    /// Releases before 0.2.0 could commit a command that exceeds the limits of its own format. No version can have
    /// applied such a command, so every node refuses it consistently. The returned `command` is nil in that case, and
    /// also for a change to the key-value store.
    package mutating func apply(
        _ bytes: [UInt8], at position: LogPosition
    ) throws(BinaryDecodingError) -> (command: ClusterStateCommand?, outcome: StateCommandOutcome) {
        let change: ReplicatedState.Change
        do throws(BinaryDecodingError) { change = try ReplicatedState.Change(decoding: bytes) } catch {
            guard error.isBeyondLimit else { throw error }
            index = position.index
            return (nil, .refused(.beyondLimit(error)))
        }
        index = position.index
        guard case .cluster(let command) = change else { return (nil, state.apply(change)) }
        if command.isDurableChange { lastDurableChange = index }
        if case .changeLoan(let loan) = command, loan.term != position.term {
            // Refuse a change to a virtual address loan that was appended in a later term than it was decided in,
            // because a later leader may have extended the loan since.
            return (command, .refused(.staleTerm(loan.term, current: position.term)))
        }
        return (command, state.apply(change))
    }

    /// Applies `entries` whether or not they are committed, stopping at the first one that cannot be decoded.
    package mutating func apply(_ entries: [LogEntry]) throws(BinaryDecodingError) {
        for entry in entries {
            if case .command(_, let bytes) = entry.payload { _ = try apply(bytes, at: entry.position) }
        }
    }
}

extension BinaryDecodingError {
    /// Whether a command of a known kind and version contains a value that its format does not allow. This cannot be a
    /// newer format, which would have a different version number.
    fileprivate var isBeyondLimit: Bool {
        switch self {
        case .tooLong, .tooMany: true
        case .invalid, .unexpected: offset > ClusterStateCommand.kindOffset
        case .unknownVersion, .unknownLevel, .truncated, .trailingBytes: false
        }
    }
}

extension ClusterStateCommand {
    /// Whether the command must still be in effect after a restart without a quorum, because it changes how clients are
    /// served in a way that a node cannot rediscover by itself.
    fileprivate var isDurableChange: Bool {
        switch self {
        case .conditional(let command, _): command.isDurableChange
        case .changeSecrets: true
        case .signOut, .importConsumers: true
        case .changeAdminToken: true
        case .applyFiles, .selectBackend: true
        case .applyConfiguration, .setBackendMode, .changeConsumer, .changeCertificates, .changeIssuerKeys,
            .rotateTicketKeys, .setStickySecret, .register, .deregister:
            true
        case .changeTrust, .cleanUpMembers: true
        case .changeKubernetesEndpoints, .updateProblems: false
        case .reportHealth, .leaderElected, .virtualAddressesMoved, .describeMember, .removeHealthReports,
            .changeMember,
            .transferLeadership, .expireRegistrations, .decideScaling,
            .acknowledgeScaling, .changeLoan, .changeResolvedBackends, .purgeCache, .raiseLevel, .recordCrash:
            false
        }
    }
}
