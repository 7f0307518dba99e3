import Posix

/// Whether this node asks name servers, and whose answers count.
package struct NameDuty: Equatable, Sendable {
    package enum Part: Equatable, Sendable {
        /// Asks for the whole cluster.
        case leads
        /// Asks for itself, as nobody else does.
        case alone
        /// Another node asks.
        case follows
    }

    /// An election is no reason to ask.
    private static let patience = Nanoseconds.seconds(2)

    package private(set) var part = Part.alone
    private var heardAt: Instant?

    package init() {}

    /// To be called with what is known of the leader now.
    package mutating func note(leads: Bool, hasLeader: Bool, at now: Instant) {
        if hasLeader { heardAt = now }
        let isHeard = heardAt.map { now - $0 < Self.patience } ?? false
        part = leads ? .leads : isHeard ? .follows : .alone
    }

    /// What is served: the cluster's answer, and this node's own where there is none or the cluster is not heard.
    package func choose(agreed: NamedBackends, own: NamedBackends) -> NamedBackends {
        switch part {
        case .leads, .follows: NamedBackends(own.entries.merging(agreed.entries) { $1 })
        case .alone: NamedBackends(agreed.entries.merging(own.entries) { $1 })
        }
    }
}
