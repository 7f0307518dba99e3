extension ClusterEventJournal {
    /// Returns the changes of settings, credentials and members from `sequence` on, for the log. Events that their own
    /// subsystem logs are left out.
    package func changesToLog(from sequence: UInt64) -> [ClusterEventEntry] {
        entries.filter { $0.sequence >= sequence && $0.event.needsLogLine }
    }
}

extension ClusterEvent {
    fileprivate var needsLogLine: Bool {
        switch self {
        case .leaderElected, .virtualAddressesTaken, .virtualAddressesReleased, .addressLent, .addressReturned,
            .memberDescribed, .configurationApplied, .certificateIssued, .certificateFailed:
            false
        case _: group != .backends && group != .scaling
        }
    }
}
