import Posix

/// The virtual addresses that the guard was told to claim by commands that it may not have executed yet.
package struct UnconfirmedClaims: Sendable {
    package private(set) var addresses: Set<IPAddress> = []

    package init() {}

    /// Call this in every turn. Otherwise an address that has been lent would count as occupied again during the next
    /// command, and its borrower would lose the grant for a moment.
    package mutating func update(areAllConfirmed: Bool) { if areAllConfirmed { addresses = [] } }

    package mutating func insert(_ claimed: [IPAddress]) { addresses.formUnion(claimed) }
}
