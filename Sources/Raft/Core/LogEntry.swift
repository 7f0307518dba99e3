package struct LogEntry: Hashable, Sendable {
    package var term: Term
    package var index: LogIndex
    package var payload: Payload

    package enum Payload: Hashable, Sendable {
        /// A leader's first entry in its term. Committing it also commits all earlier entries (Raft paper section 8).
        case noop
        /// A state machine command, which is opaque to Raft.
        case command(ProposalID, [UInt8])
        /// A membership change. It takes effect when it is appended, not when it is committed (Raft thesis section
        /// 4.1).
        case membership(Membership)
    }

    package init(term: Term, index: LogIndex, payload: Payload) {
        self.term = term
        self.index = index
        self.payload = payload
    }
}

/// A cluster configuration: the voting and non-voting members. Each list is sorted and has no duplicates.
package struct Membership: Hashable, Sendable {
    package var voters: [NodeID]
    /// The voters of the old configuration during joint consensus. Otherwise the list is empty.
    package var outgoingVoters: [NodeID]
    /// The members that replicate the log permanently without voting.
    package var learners: [NodeID]
    /// The members that replicate the log without voting until they have caught up, when the leader promotes them to
    /// voters.
    package var joining: [NodeID]

    package init(
        voters: [NodeID], outgoingVoters: [NodeID] = [], learners: [NodeID] = [], joining: [NodeID] = []
    ) {
        self.voters = voters.sorted()
        self.outgoingVoters = outgoingVoters.sorted()
        self.learners = learners.sorted()
        self.joining = joining.sorted()
    }
}

/// The Raft state that must be durable before a node replies in a term.
package struct HardState: Hashable, Sendable {
    package var term: Term
    package var vote: NodeID?
    /// The term whose leader this voter promised a long lease (an extended lease that covers an in-place upgrade), or
    /// zero if there is none. It is persisted so that the voter keeps the promise across a restart.
    package var promisedTerm: Term

    package init(term: Term = .zero, vote: NodeID? = nil, promisedTerm: Term = .zero) {
        self.term = term
        self.vote = vote
        self.promisedTerm = promisedTerm
    }
}

/// The state machine's state, as opaque bytes, after applying all entries up to and including `index`.
package struct RaftSnapshot: Hashable, Sendable {
    package var index: LogIndex
    package var term: Term
    package var membership: Membership
    package var state: [UInt8]

    package init(index: LogIndex, term: Term, membership: Membership, state: [UInt8]) {
        self.index = index
        self.term = term
        self.membership = membership
        self.state = state
    }
}
