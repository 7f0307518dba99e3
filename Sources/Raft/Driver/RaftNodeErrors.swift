import Glibc
import Posix
import TLS

/// The reason why a Raft node failed to start or had to stop.
package enum RaftNodeError: Error, Equatable, Sendable, CustomStringConvertible {
    case storage(StorageError)
    case system(SystemError)
    case timing(RaftTiming.ValidationError)
    case restore(SnapshotRestoreError)
    /// The log has a committed command that this version cannot decode.
    case entry(LogIndex, UnreadableEntryError)
    case certificate(TLSError)
    /// The other members report that this node was removed from the cluster.
    case removed

    package var description: String {
        switch self {
        case .storage(let error): error.description
        case .system(let error) where error.code == EADDRNOTAVAIL:
            "\(error); if this node has run before, give the machine that address again, or run "
                + "`gwnode join HOST TOKEN --rejoin`. Otherwise, \(error.hint)"
        case .system(let error): "\(error); \(error.hint)"
        case .timing(let fault): "timing: \(fault)"
        case .restore(let failure):
            "cannot read the newest snapshot: \(failure). Nothing was changed; start the newest version "
                + "of gwnode that any node runs"
        case .entry(let index, let failure):
            "cannot read entry \(index) of the log: \(failure). It was not skipped, and nothing was changed; start the "
                + "newest version of gwnode that any node runs"
        case .certificate(let failure): "\(failure)"
        case .removed: "the other nodes report that it was removed from the cluster"
        }
    }
}

package enum ProposalError: Error, Equatable, Sendable {
    /// No leader accepted the proposal. It was not appended, so retrying is safe.
    case noLeader
    /// Too many proposals are pending. The proposal was not appended.
    case overloaded
    /// This node is the leader and its disk is full. The proposal was not appended.
    case diskFull
    /// This node is the leader and cannot write to its disk. The proposal was not appended.
    case storageFailed
    /// The command exceeds a size limit of the log or of the state machine's decoder. It was not appended, and retrying
    /// will not help.
    case beyondLimit(BinaryDecodingError)
    /// The proposal timed out. It may still be committed.
    case timedOut
    /// Another leader took over. The proposal may or may not be committed.
    case unknownOutcome
    /// The node is stopping. The proposal may or may not be committed.
    case stopping
}

package enum LinearizableReadError: Error, Equatable, Sendable {
    case noLeader
    case overloaded
    case timedOut
    case stopping
}

extension BinaryDecodingError {
    static func commandTooLong(limit: Int) -> BinaryDecodingError { .tooLong(label: "change", limit: limit, offset: 0) }
}
