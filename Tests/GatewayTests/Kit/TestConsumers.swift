import Model
import Posix
import State

extension Consumers {
    /// Returns the consumers that a cluster has after applying these changes.
    static func after(_ changes: [(name: String, change: ConsumerChange.Change)]) -> Consumers {
        var state = ClusterState()
        let time = WallTime(millisecondsSince1970: 0)
        for (name, change) in changes {
            _ = state.apply(.changeConsumer(ConsumerChange(name: name, change, author: "a", at: time)))
        }
        return state.consumers
    }
}

extension ConsumerChange.Change {
    static func add(_ secret: ConsumerSecret) -> Self {
        .addKey(ConsumerKey(secret, at: WallTime(millisecondsSince1970: 0)))
    }
}
