import Posix

/// What was purged from the caches of all nodes. Each node carries out those that it has not seen.
package struct CachePurges: Equatable, Sendable {
    package enum Limit {
        package static let kept = 64
    }

    /// Of all that there were.
    package internal(set) var count: UInt64 = 0
    /// The last ones, the oldest first.
    package internal(set) var latest: [CachePurge] = []

    package init() {}

    mutating func append(_ purge: CachePurge) {
        count += 1
        latest.append(purge)
        if latest.count > Limit.kept { latest.removeFirst() }
    }

    /// Those behind the first `known` ones. Everything, where they are not all kept any more.
    package func behind(_ known: UInt64) -> [CachePurge] {
        let missing = count >= known ? count - known : count
        return missing <= UInt64(latest.count) ? latest.suffix(Int(missing)) : [.all]
    }
}

/// Somebody wants something to be forgotten.
package struct CachePurgeChange: Equatable, Sendable {
    package var purge: CachePurge
    package var author: String
    package var at: WallTime

    package init(_ purge: CachePurge, author: String, at: WallTime) {
        self.purge = purge
        self.author = author.cutOff(atBytes: Command.Limit.nameBytes)
        self.at = at
    }
}

extension ClusterState {
    mutating func apply(_ change: CachePurgeChange) -> Outcome {
        cachePurges.append(change.purge)
        journal.append(.cachePurged(change.purge.description, author: change.author), at: change.at)
        return .applied
    }
}
