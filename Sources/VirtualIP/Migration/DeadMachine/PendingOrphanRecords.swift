import Posix

/// Holds the records of a killed gateway's connections after this node took over their addresses, until it is known
/// which ones were resumed. The others must be reset.
package struct PendingOrphanRecords: Sendable {
    /// How long to wait for the killed gateway's guard to hand over the surviving connections.
    package static let timeout = Nanoseconds.seconds(6)

    private var records: [ConnectionRecord] = []
    package private(set) var deadline: Instant?

    package init() {}

    package mutating func add(_ newRecords: [ConnectionRecord], at now: Instant) {
        if newRecords.isEmpty { return }
        records += newRecords
        deadline = now + Self.timeout
    }

    /// Resolves all pending records. `flows` are all the connections that were resumed here. `ended` lists other
    /// connections, with or without a record.
    ///
    /// - Returns: The connections whose clients must be reset.
    package mutating func resolve(
        resumed flows: Set<ConnectionRecord.Flow>, ended: [ConnectionRecord.Flow] = []
    ) -> [ConnectionRecord] {
        defer { (records, deadline) = ([], nil) }
        let known = records.filter { !flows.contains($0.flow) }
        let unknown = Set(ended).subtracting(flows).subtracting(known.lazy.map(\.flow))
        return known + ConnectionRecord.all(of: unknown)
    }

    /// Returns all pending connections, which must be reset, once the deadline has passed without a handover.
    package mutating func expire(at now: Instant) -> [ConnectionRecord] {
        guard let deadline, now >= deadline else { return [] }
        return resolve(resumed: [])
    }
}
