import Model
import Posix
import State

extension APIConsumers {
    /// Returns the consumers that a cluster has after applying these changes.
    static func after(_ changes: [(name: String, change: APIConsumerChange.Change)]) -> APIConsumers {
        var state = ClusterState()
        let time = WallTime(millisecondsSince1970: 0)
        for (name, change) in changes {
            _ = state.apply(.changeConsumer(APIConsumerChange(name: name, change, author: "a", at: time)))
        }
        return state.consumers
    }
}

extension APIConsumerChange.Change {
    static func add(_ secret: PlaintextAPIKey) -> Self {
        .addKey(StoredAPIKey(secret, at: WallTime(millisecondsSince1970: 0)))
    }
}
