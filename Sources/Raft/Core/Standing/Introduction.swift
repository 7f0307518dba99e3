import Posix

/// Each control connection begins with an introduction, which says what the dialing node stores and understands.
extension Raft {
    package func introduction(starts: NodeStartHistory) -> NodeStartHistoryMessage {
        var message: NodeStartHistoryMessage = NodeStartHistoryMessage(
            history: starts, last: last.index, timing: LeaseTiming(settings.timing))
        (message.summary, message.logEnd, message.lastTerm) = (logSummary, logEndSummary, last.term)
        message.acceptsLeaseSteps = true
        return message
    }

    /// Call this before any message from the admitted connection.
    package mutating func handleIntroduction(_ message: NodeStartHistoryMessage, of peer: NodeID, at now: Instant) {
        setTiming(message.timing, of: peer, at: now)
        acceptsLeaseSteps[peer] = message.acceptsLeaseSteps
        if let summary = message.summary { compare(summary, of: peer) }
        scheduleComparison(by: .zero)
        standing.deferral.forget(peer)
        recordLogEnd(LogPosition(term: message.lastTerm ?? last.term, index: message.last), of: peer)
    }
}
