import Model
import Posix

extension ClusterState {
    mutating func apply(_ change: APIConsumerChange) -> StateCommandOutcome {
        let existing = consumers.entries[change.name]
        var updated = existing
        switch change.change {
        case .put(let groups):
            let limit = APIConsumers.Limit.consumers(at: level)
            if existing == nil, consumers.entries.count >= limit {
                return .refused(.tooMany(what: "consumers", limit: limit))
            }
            updated = existing ?? APIConsumer(groups: [])
            updated?.groups = Set(groups).sorted()
        case .remove: updated = nil
        case .addKey(let key):
            if existing?.keys.count == APIConsumers.Limit.keys {
                return .refused(.tooMany(what: "keys of a consumer", limit: APIConsumers.Limit.keys))
            }
            updated?.keys.append(key)
        case .removeKey(let id):
            if let existing, !existing.keys.contains(where: { $0.id == id }) {
                return .refused(.consumer(.unknownKey(change.name, id: id)))
            }
            updated?.keys.removeAll { $0.id == id }
        case .setPassword(let password): updated?.password = password
        case .removePassword:
            if let existing, existing.password == nil { return .refused(.consumer(.noPassword(change.name))) }
            updated?.password = nil
        }
        if existing == nil, updated == nil { return .refused(.consumer(.unknown(change.name))) }
        if updated == existing { return .unchanged }
        consumers.entries[change.name] = updated
        journal.append(.consumerChanged(change.name, change.change.event, author: change.author), at: change.at)
        return .applied
    }
}

/// The kind of change to an API consumer that the cluster's event journal records. The raw values are part of the
/// snapshot format.
package enum ConsumerChangeKind: UInt8, Hashable, Sendable {
    case put = 1
    case removed = 2
    case keyAdded = 3
    case keyRemoved = 4
    case passwordSet = 5
    case passwordRemoved = 6
    case signedOut = 7
    case imported = 8

    var text: String {
        switch self {
        case .put: "added or changed"
        case .removed: "removed"
        case .keyAdded: "was given a key"
        case .keyRemoved: "had a key revoked"
        case .passwordSet: "had its password set"
        case .passwordRemoved: "had its password removed"
        case .signedOut: "was signed out"
        case .imported: "imported"
        }
    }
}

extension APIConsumerChange.Change {
    fileprivate var event: ConsumerChangeKind {
        switch self {
        case .put: .put
        case .remove: .removed
        case .addKey: .keyAdded
        case .removeKey: .keyRemoved
        case .setPassword: .passwordSet
        case .removePassword: .passwordRemoved
        }
    }
}
