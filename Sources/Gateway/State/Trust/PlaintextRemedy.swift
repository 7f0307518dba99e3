import Posix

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

    package struct Member {
        let name: String
        let isConnected: Bool
        /// The newest feature level that the member has last reported, or nil if it has reported none.
        let newestLevel: UInt8?

        package init(name: String, isConnected: Bool, newestLevel: UInt8?) {
            self.name = name
            self.isConnected = isConnected
            self.newestLevel = newestLevel
        }
    }

    /// Returns nil once the cluster has its own CA.
    ///
    /// - Parameter isNewCluster: Whether the cluster was founded or restored with node files that ask for TLS.
    package init?(_ trust: ClusterTrust, isNewCluster: Bool, members: [Member]) {
        guard trust.authority == nil else { return nil }
        guard isNewCluster else {
            let levels: [UInt8] = members.map { member in member.newestLevel ?? 0 }
            let isUpgraded: Bool = levels.allSatisfy { level in level >= FeatureLevel.sixth.rawValue }
            self = isUpgraded ? .askOperator : .awaitUpgrade
            return
        }
        let absent: [String] = members.filter { member in !member.isConnected || member.newestLevel == nil }.map(\.name)
        self = !absent.isEmpty ? .awaitMembers(absent) : trust.rotation == nil ? .startRotation : .awaitRotation
    }
}
