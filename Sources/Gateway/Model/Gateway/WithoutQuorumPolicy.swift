/// The policy for the virtual addresses while no majority of voters is reachable. The raw value is the keyword in the
/// gateway file.
package enum WithoutQuorumPolicy: String, Hashable, Sendable, CaseIterable {
    /// No node holds them, so there are never two holders.
    case release
    /// A node that reaches its router and hears no other holder takes them.
    case hold
}
