/// Tracks whether the guard process holds a copy of a connection's descriptor, which keeps an idle connection alive if
/// the gateway process is killed.
package struct StoredConnectionState {
    private enum Idleness {
        /// No scan has examined the connection yet, or a request has started since one did.
        case unknown
        case seenIdleOnce
        /// The connection is idle, but the guard process keeps no connections to its address.
        case ineligible
        /// The connection is idle, and the guard process has its descriptor.
        case guarded
    }

    /// The number that identifies the descriptor in the `DescriptorStore`, or 0 if it was not passed to the guard.
    package private(set) var generation: UInt64 = 0
    /// The instance of the guard process to which this state applies. A new one needs the descriptor again.
    private var guardGeneration: UInt64 = 0
    private var idleness = Idleness.unknown

    package init() {}

    package var isGuarded: Bool { idleness == .guarded }

    package func isUpToDate(with guardGeneration: UInt64) -> Bool {
        switch idleness {
        case .unknown, .seenIdleOnce: false
        case .ineligible, .guarded: self.guardGeneration == guardGeneration
        }
    }

    package func isStored(by guardGeneration: UInt64) -> Bool {
        generation != 0 && self.guardGeneration == guardGeneration
    }

    /// Notes that a scan has found the connection idle. Returns true if the previous scan did too.
    package mutating func confirmIdle() -> Bool {
        guard idleness == .unknown else { return true }
        idleness = .seenIdleOnce
        return false
    }

    package mutating func markBusy() { idleness = .unknown }

    package mutating func markIneligible(for guardGeneration: UInt64) {
        (self.guardGeneration, idleness) = (guardGeneration, .ineligible)
    }

    package mutating func markGuarded(as generation: UInt64, by guardGeneration: UInt64) {
        (self.generation, self.guardGeneration, idleness) = (generation, guardGeneration, .guarded)
    }
}
