import Raft

// A simulated node stands for 0.4.0 if the introductions to it and from it lack what that release does not know.

extension NodeStartHistoryMessage {
    package mutating func removeWhatReleaseLacks() { (lastTerm, acceptsLeaseSteps) = (nil, false) }
}

extension RaftMessage {
    /// Version 0.4.0 closes the connection on such a message.
    package var isStepOfLease: Bool {
        switch self {
        case .longLeaseRequest(let request): request.step != nil
        case .longLeaseGrant(let grant): grant.step != nil
        default: false
        }
    }
}
