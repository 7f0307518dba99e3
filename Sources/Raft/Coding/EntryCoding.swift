import Posix

/// The limits of the binary encoding of Raft values, which the write-ahead log, snapshot files and the wire protocol
/// share.
///
/// Decoded numbers are bounded so that a peer cannot make the core's arithmetic overflow with forged values.
package enum RaftCodingLimits {
    /// The highest log index, node ID or similar counter that is accepted when decoding. At a million per second,
    /// reaching it takes a hundred thousand years.
    package static let maxNumber: UInt64 = 1 << 62
    /// The highest Raft term that is accepted when decoding. It exceeds `maxNumber`, the bound on other counters, so
    /// that a cluster can still hold elections after a bogus message has pushed its term that far.
    package static let maxTerm: UInt64 = 1 << 63
    package static let maxCommandBytes = 4 << 20
    /// The maximum number of nodes in each list of a `Membership`.
    package static let maxMembers = 64
}

extension BinaryWriter {
    package mutating func write(_ term: Term) { write(term.number) }
    package mutating func write(_ index: LogIndex) { write(index.number) }
    package mutating func write(_ node: NodeID) { write(node.number) }

    /// Writes nil as 0, which is unambiguous because node IDs start at 1.
    package mutating func write(_ node: NodeID?) { write(node?.number ?? 0) }

    package mutating func write(_ position: LogPosition) {
        write(position.term)
        write(position.index)
    }

    package mutating func write(_ id: ProposalID) {
        write(id.node)
        write(id.boot)
        write(id.sequence)
    }

    package mutating func write(_ state: HardState) {
        write(state.term)
        write(state.vote)
        write(state.promisedTerm)
    }

    package mutating func write(_ membership: Membership) {
        write(members: membership.voters)
        write(members: membership.outgoingVoters)
        write(members: membership.learners)
        write(members: membership.joining)
    }

    private mutating func write(members: [NodeID]) {
        write(UInt8(members.count))
        for member in members { write(member) }
    }

    package mutating func write(_ entry: LogEntry) {
        write(entry.term)
        write(entry.index)
        switch entry.payload {
        case .noop:
            write(UInt8(0))
        case .command(let id, let bytes):
            write(UInt8(1))
            write(id)
            write(bytes: bytes)
        case .membership(let membership):
            write(UInt8(2))
            write(membership)
        }
    }
}

extension BinaryReader {
    package mutating func readTerm() throws(BinaryDecodingError) -> Term {
        Term(try read(upTo: RaftCodingLimits.maxTerm, "a term"))
    }

    package mutating func readLogIndex() throws(BinaryDecodingError) -> LogIndex {
        LogIndex(try read(upTo: RaftCodingLimits.maxNumber, "a log index"))
    }

    package mutating func readNodeID() throws(BinaryDecodingError) -> NodeID {
        guard let node = try readOptionalNodeID() else {
            throw .unexpected(at: offset - 8, expected: "a node id of 1 or more")
        }
        return node
    }

    package mutating func readOptionalNodeID() throws(BinaryDecodingError) -> NodeID? {
        let number = try read(upTo: RaftCodingLimits.maxNumber, "a node id")
        return number == 0 ? nil : NodeID(number)
    }

    package mutating func readLogPosition() throws(BinaryDecodingError) -> LogPosition {
        LogPosition(term: try readTerm(), index: try readLogIndex())
    }

    package mutating func readProposalID() throws(BinaryDecodingError) -> ProposalID {
        ProposalID(node: try readNodeID(), boot: try read(UInt64.self), sequence: try read(UInt64.self))
    }

    package mutating func readHardState() throws(BinaryDecodingError) -> HardState {
        HardState(term: try readTerm(), vote: try readOptionalNodeID(), promisedTerm: try readTerm())
    }

    package mutating func readMembership() throws(BinaryDecodingError) -> Membership {
        Membership(
            voters: try readMembers(), outgoingVoters: try readMembers(), learners: try readMembers(),
            joining: try readMembers())
    }

    private mutating func readMembers() throws(BinaryDecodingError) -> [NodeID] {
        let start = offset
        let count = Int(try read(UInt8.self))
        guard count <= RaftCodingLimits.maxMembers else {
            throw .unexpected(at: start, expected: "at most \(RaftCodingLimits.maxMembers) members")
        }
        var members: [NodeID] = []
        for _ in 0..<count {
            let member = try readNodeID()
            if let last = members.last, last >= member {
                throw .unexpected(at: offset - 8, expected: "members in ascending order")
            }
            members.append(member)
        }
        return members
    }

    package mutating func readEntry() throws(BinaryDecodingError) -> LogEntry {
        let term = try readTerm()
        let index = try readLogIndex()
        guard index > .zero else { throw .unexpected(at: offset - 8, expected: "an entry index of 1 or more") }
        switch try read(UInt8.self) {
        case 0:
            return LogEntry(term: term, index: index, payload: .noop)
        case 1:
            let id = try readProposalID()
            let bytes = try readBytes("command", limit: RaftCodingLimits.maxCommandBytes)
            return LogEntry(term: term, index: index, payload: .command(id, bytes))
        case 2:
            return LogEntry(term: term, index: index, payload: .membership(try readMembership()))
        default:
            throw .unexpected(at: offset - 1, expected: "an entry kind from 0 to 2")
        }
    }
}
