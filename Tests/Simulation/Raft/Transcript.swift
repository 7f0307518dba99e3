import Posix
import Raft

/// Formats messages as one-line summaries for transcripts.
extension RaftMessage {
    package var summary: String {
        switch self {
        case .preVoteRequest(let request): "preVote? t\(request.term) last \(request.last)"
        case .preVoteReply(let reply): "preVote \(reply.granted ? "yes" : "no") t\(reply.term) \(reply.contact.summary)"
        case .voteRequest(let request): "vote? t\(request.term) last \(request.last)"
        case .voteReply(let reply): "vote \(reply.granted ? "yes" : "no") t\(reply.term) \(reply.contact.summary)"
        case .heartbeat(let heartbeat):
            "heartbeat t\(heartbeat.term) #\(heartbeat.stamp.round) commit \(heartbeat.commit)"
        case .heartbeatReply(let reply): "heard t\(reply.term) #\(reply.stamp.round) matched \(reply.matched)"
        case .appendRequest(let request):
            "append t\(request.term) after \(request.previous) [\(request.entries.map(\.summary).joined(separator: ", "))]"
                + " commit \(request.commit)"
        case .appendReply(let reply): "appended t\(reply.term) \(reply.outcome.summary)"
        case .snapshotChunk(let chunk):
            "snapshot t\(chunk.term) \(chunk.last) bytes \(chunk.offset)+\(chunk.bytes.count)/\(chunk.totalBytes)"
        case .snapshotReply(let reply): "snapshot t\(reply.term) \(reply.last) received \(reply.received)"
        case .newerTerm(let notice): "newer term t\(notice.term)"
        case .leaseReleased(let released): "lease released t\(released.term)"
        case .timeoutNow(let message): "campaign now t\(message.term)"
        case .longLeaseRequest(let leaseRequest):
            "lease wish t\(leaseRequest.term) \(leaseRequest.step?.description ?? "full")"
        case .longLeaseGrant(let grant): "lease grant t\(grant.term)"
        case .proposal(let proposal): "proposal \(proposal.id)"
        case .proposalRefused(let refusal): "proposal \(refusal.id) refused: \(refusal.reason)"
        case .readRequest(let request): "read? \(request.id)"
        case .readReply(let reply): "read \(reply.id): \(reply.outcome)"
        }
    }
}

extension LogEntry {
    fileprivate var summary: String {
        switch payload {
        case .noop: "\(position) no-op"
        case .command(let id, _): "\(position) \(id)"
        case .membership(let members):
            "\(position) voters \(members.voters) outgoing \(members.outgoingVoters) learners \(members.learners)"
                + " joining \(members.joining)"
        }
    }
}

extension AppendReply.Outcome {
    fileprivate var summary: String {
        switch self {
        case .matched(let index): "through \(index)"
        case .buffered(let index): "in memory through \(index)"
        case .conflict(let rejected, let hint): "not: no \(rejected), at most \(hint)"
        }
    }
}

extension LeaderContactAge {
    fileprivate var summary: String { "contact \(age) ago in t\(term.map(\.description) ?? "?")" }
}
