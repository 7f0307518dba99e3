import Model

/// The next step for a cluster whose nodes should use TLS, but do not yet.
package enum PlaintextRemedy: Equatable, Sendable {
    /// A new cluster waits for these members, because each must publish its own key.
    case awaitMembers([String])
    case startRotation
    case awaitRotation
    /// A cluster that has run without TLS stays healthy until its rolling upgrade has ended.
    case awaitUpgrade
    /// The operator chooses the moment, because the nodes publish their keys over the network.
    case askOperator

    /// Returns nil once the cluster has its own CA.
    ///
    /// - Parameter isNewCluster: Whether the cluster was founded or restored with node files that ask for TLS.
    package init?(_ trust: ClusterTrust, isNewCluster: Bool, _ releases: MemberReleases) {
        guard trust.authority == nil else { return nil }
        let members: [MemberReleases.Member] = releases.members.filter { member in !member.isLeaving }
        guard isNewCluster else {
            self = members.allSatisfy { member in member.release == .current } ? .askOperator : .awaitUpgrade
            return
        }
        let absent: [String] = members.filter { member in !member.isConnected || member.release == nil }.map(\.name)
        self = !absent.isEmpty ? .awaitMembers(absent) : trust.rotation == nil ? .startRotation : .awaitRotation
    }
}
