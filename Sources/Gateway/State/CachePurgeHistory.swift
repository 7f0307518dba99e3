import Posix

/// The recent cluster-wide cache purges. Each node applies those that it has not seen yet to its own cache.
package struct CachePurgeHistory: Equatable, Sendable {
    package enum Limit {
        package static let kept = 64
    }

    /// The number of purges since the cluster was created.
    package internal(set) var count: UInt64 = 0
    /// The most recent purges, oldest first.
    package internal(set) var latest: [CachePurge] = []

    package init() {}

    mutating func append(_ purge: CachePurge) {
        count += 1
        latest.append(purge)
        if latest.count > Limit.kept { latest.removeFirst() }
    }

    /// Returns the purges that follow the first `seenCount`. If some of them are no longer retained, returns a purge of
    /// the whole cache instead.
    package func behind(_ known: UInt64) -> [CachePurge] {
        let missing = count >= known ? count - known : count
        return missing <= UInt64(latest.count) ? latest.suffix(Int(missing)) : [.all]
    }
}

package struct CachePurgeChange: Equatable, Sendable {
    package var purge: CachePurge
    package var author: String
    package var at: WallTime

    package init(_ purge: CachePurge, author: String, at: WallTime) {
        self.purge = purge
        self.author = author.cutOff(atBytes: ClusterCommand.Limit.nameBytes)
        self.at = at
    }
}

extension ClusterState {
    mutating func apply(_ change: CachePurgeChange) -> CommandOutcome {
        cachePurges.append(change.purge)
        journal.append(.cachePurged(change.purge.description, author: change.author), at: change.at)
        return .applied
    }
}
