/// The capabilities that a node reports, which depend on its version, its node file and its stored state.
package struct NodeCapabilities: Equatable, Sendable {
    package var newestLevel: Int
    /// False if the node's virtual address provider is `none`. Nil for older versions, which do not report this.
    package var canHoldAddresses: Bool?
    package var hasSkippedChanges: Bool

    package init(newestLevel: Int, canHoldAddresses: Bool? = nil, hasSkippedChanges: Bool = false) {
        self.newestLevel = newestLevel
        self.canHoldAddresses = canHoldAddresses
        self.hasSkippedChanges = hasSkippedChanges
    }
}
