/// The capabilities that a node reports, which depend on its version, its node file and its stored state.
package struct NodeCapabilities: Equatable, Sendable {
    package var newestLevel: Int
    /// False if the node cannot serve virtual addresses, because its provider is `none`. It is nil while unknown.
    package var canHoldAddresses: Bool?
    /// Whether the node file says `witness: true`.
    package var isWitness: Bool

    package init(
        newestLevel: Int, canHoldAddresses: Bool? = nil, isWitness: Bool = false
    ) {
        self.newestLevel = newestLevel
        self.canHoldAddresses = canHoldAddresses
        self.isWitness = isWitness
    }
}
