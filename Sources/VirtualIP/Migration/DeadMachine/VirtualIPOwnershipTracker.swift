import Posix

/// Tracks the addresses that this node holds, and those that it has lost but may still have open connections to.
package struct VirtualIPOwnershipTracker: Sendable {
    /// How long before the loss of an address another node's records count as those of its next holder. Older ones
    /// were late records of its previous holder.
    package static let evidenceLifetime = Nanoseconds.milliseconds(500)

    package private(set) var held: Set<IPAddress> = []
    private var lost: Set<IPAddress> = []
    /// The last time that another node reported connections to an address while this node held it.
    private var contested: [IPAddress: Instant] = [:]

    /// The connections to lost addresses that are closed, but whose clients may not know. The kernel cannot list them.
    private var dropped: Set<ConnectionRebuildRecord.Flow> = []
    /// The connections that were recently abandoned, to addresses that this node may be about to gain.
    private var abandoned: [(flow: ConnectionRebuildRecord.Flow, at: Instant)] = []

    package init() {}

    /// Sets the addresses that this node holds and returns the newly gained ones.
    package mutating func setHeld(_ addresses: Set<IPAddress>) -> Set<IPAddress> {
        defer { held = addresses }
        lost = lost.union(held).subtracting(addresses)
        return addresses.subtracting(held)
    }

    /// Keeps those `flows` whose address is lost for its next holder, because a partition may have lost their report.
    package mutating func recordDropped(_ flows: [ConnectionRebuildRecord.Flow]) {
        dropped.formUnion(flows.filter { lost.contains($0.local.ip) })
    }

    package mutating func takeDropped(to conceded: Set<IPAddress>) -> Set<ConnectionRebuildRecord.Flow> {
        let flows = dropped.filter { conceded.contains($0.local.ip) }
        dropped.subtract(flows)
        return flows
    }

    /// Returns the abandoned connections whose clients this node must reset. A report can overtake its address, and a
    /// lost address can return before another node has been told, so the caller asks again after `setHeld`.
    package mutating func takeAbandoned(adding flows: [ConnectionRebuildRecord.Flow], at now: Instant)
        -> [ConnectionRebuildRecord.Flow]
    {
        let recent = abandoned.filter { now - $0.at <= Self.evidenceLifetime } + flows.map { (flow: $0, at: now) }
        abandoned = recent.filter { !held.contains($0.flow.local.ip) }.suffix(ConnectionRebuildRecordTable.capacity)
        let returned = takeDropped(to: held)
        return recent.map(\.flow).filter { held.contains($0.local.ip) } + returned
    }

    /// Records that another node holds the virtual `addresses`, which is evident because it reports client connections
    /// to them.
    ///
    /// - Returns: The addresses that this node used to hold and whose connections it must now drop. Each is returned
    ///   only once.
    package mutating func concede(_ addresses: some Collection<IPAddress>, at now: Instant) -> Set<IPAddress> {
        if !held.isEmpty { for address in held.intersection(addresses) { contested[address] = now } }
        if lost.isEmpty { return [] }
        let conceded = lost.intersection(addresses)
        lost.subtract(conceded)
        return conceded
    }

    /// Like `concede`, for reports that came just before `setHeld`. A process that was stopped reads its peers' messages
    /// before it notices the loss, and they are not repeated for seconds.
    package mutating func concedeContested(at now: Instant) -> Set<IPAddress> {
        let reported = contested.filter { !held.contains($0.key) && now - $0.value <= Self.evidenceLifetime }
        contested = contested.filter { held.contains($0.key) }
        return concede(reported.keys, at: now)
    }
}
