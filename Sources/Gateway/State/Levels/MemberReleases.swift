import Model
import Raft

/// The release that each member has last reported.
package struct MemberReleases: Equatable, Sendable {
    package struct Member: Equatable, Sendable, CustomStringConvertible {
        package let name: String
        /// Empty if the member has never reported one.
        let version: String
        let isConnected: Bool
        let isLeaving: Bool

        package init(name: String, version: String, isConnected: Bool = true, isLeaving: Bool = false) {
            (self.name, self.version, self.isConnected, self.isLeaving) = (name, version, isConnected, isLeaving)
        }

        var release: Release? { Release(version: version) }

        package var description: String { "\(name) (\(release == nil ? "not started yet" : "version \(version)"))" }
    }

    let members: [Member]

    package init(_ members: [Member]) { self.members = members }

    /// - Parameter running: This node and the connected ones, each with the version in its report if one has arrived.
    ///   For the other members, the replicated state has the last version.
    package init(_ directory: MemberDirectory, _ state: ClusterState, running: [NodeID: String?]) {
        members = directory.members.map { member in
            let reported: String?? = running[member.id]
            return Member(
                name: member.name, version: (reported ?? nil) ?? state.members[member.id]?.version ?? "",
                isConnected: reported != nil, isLeaving: member.transition == .leaving)
        }
    }

    /// Returns the members that have last reported a release before `release`.
    package func members(before release: Release) -> [Member] {
        members.filter { member in member.release.map { reported in reported < release } ?? false }
    }

    /// The members that may still run the previous release, which includes those that have never reported.
    package var notUpgraded: [Member] { members.filter { member in member.release != .current } }
}
