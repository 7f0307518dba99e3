import Model
import Posix

/// The recent cluster-wide cache purges. Each node applies those that it has not seen yet to its own cache.
package struct CachePurgeHistory: Equatable, Sendable {
    package enum Limit {
        package static let retained = 64
    }

    /// The number of cache purges since the cluster was created.
    package internal(set) var totalCount: UInt64 = 0
    /// The most recent cache purges, oldest first.
    package internal(set) var latest: [CachePurgeSelector] = []

    package init() {}

    mutating func append(_ purge: CachePurgeSelector) {
        totalCount += 1
        latest.append(purge)
        if latest.count > Limit.retained { latest.removeFirst() }
    }

    /// Returns the cache purges that a node must still apply if it has seen the first `seenCount`. If some of them are
    /// no longer retained, returns a purge of the whole cache instead.
    package func since(_ seenCount: UInt64) -> [CachePurgeSelector] {
        let missing = totalCount >= seenCount ? totalCount - seenCount : totalCount
        return missing <= UInt64(latest.count) ? latest.suffix(Int(missing)) : [.all]
    }
}

package struct CachePurgeChange: Equatable, Sendable {
    package var purge: CachePurgeSelector
    package var author: String
    package var at: WallTime

    package init(_ purge: CachePurgeSelector, author: String, at: WallTime) {
        self.purge = purge
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

extension ClusterState {
    mutating func apply(_ change: CachePurgeChange) -> StateCommandOutcome {
        cachePurges.append(change.purge)
        journal.append(.cachePurged(change.purge.description, author: change.author), at: change.at)
        return .applied
    }
}
