import Posix

extension ClusterState {
    mutating func apply(_ change: ConsumerChange) -> CommandOutcome {
        let known = consumers.entries[change.name]
        var changed = known
        switch change.change {
        case .put(let groups):
            if known == nil, consumers.entries.count == Consumers.Limit.consumers {
                return .refused(.tooMany(what: "consumers", limit: Consumers.Limit.consumers))
            }
            changed = known ?? Consumer(groups: [])
            changed?.groups = Set(groups).sorted()
        case .remove: changed = nil
        case .addKey(let key):
            if known?.keys.count == Consumers.Limit.keys {
                return .refused(.tooMany(what: "keys of a consumer", limit: Consumers.Limit.keys))
            }
            changed?.keys.append(key)
        case .removeKey(let id):
            if let known, !known.keys.contains(where: { $0.id == id }) {
                return .refused(.consumer(.unknownKey(change.name, id: id)))
            }
            changed?.keys.removeAll { $0.id == id }
        case .setPassword(let password): changed?.password = password
        case .removePassword:
            if let known, known.password == nil { return .refused(.consumer(.noPassword(change.name))) }
            changed?.password = nil
        }
        if known == nil, changed == nil { return .refused(.consumer(.unknown(change.name))) }
        if changed == known { return .unchanged }
        consumers.entries[change.name] = changed
        journal.append(.consumerChanged(change.name, change.change.event, author: change.author), at: change.at)
        return .applied
    }
}

/// The kind of change to a consumer that the journal records. The raw values are part of the snapshot format.
package enum ConsumerEvent: UInt8, Hashable, Sendable {
    case put = 1
    case removed = 2
    case keyAdded = 3
    case keyRemoved = 4
    case passwordSet = 5
    case passwordRemoved = 6

    var text: String {
        switch self {
        case .put: "set"
        case .removed: "removed"
        case .keyAdded: "was given a key"
        case .keyRemoved: "had a key revoked"
        case .passwordSet: "had its password set"
        case .passwordRemoved: "had its password removed"
        }
    }
}

extension ConsumerChange.Change {
    fileprivate var event: ConsumerEvent {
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
