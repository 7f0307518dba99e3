import Model
import Posix
import TLS

extension ClusterState {
    mutating func apply(_ change: APIConsumerImport) -> StateCommandOutcome {
        if let refusal = sharedKey(in: change) { return .refused(.consumer(refusal)) }
        var changed: [String: APIConsumer] = [:]
        for entry in change.entries {
            let existing = changed[entry.name] ?? consumers.entries[entry.name]
            var consumer = existing ?? APIConsumer(groups: [])
            consumer.groups = Set(consumer.groups + entry.consumer.groups).sorted()
            for key in entry.consumer.keys where !consumer.keys.contains(where: { $0.digest == key.digest }) {
                consumer.keys.append(key)
            }
            consumer.password = entry.consumer.password ?? consumer.password
            guard consumer.keys.count <= APIConsumers.Limit.keys else {
                return .refused(.tooMany(what: "keys of \(entry.name)", limit: APIConsumers.Limit.keys))
            }
            guard consumer.groups.count <= APIConsumers.Limit.groups else {
                return .refused(.tooMany(what: "groups of \(entry.name)", limit: APIConsumers.Limit.groups))
            }
            if consumer != existing { changed[entry.name] = consumer }
        }
        guard let first = changed.keys.min() else { return .unchanged }
        let limit = APIConsumers.Limit.consumers(at: level)
        guard consumers.entries.count + changed.keys.count(where: { consumers.entries[$0] == nil }) <= limit else {
            return .refused(.tooMany(what: "consumers", limit: limit))
        }
        for (name, consumer) in changed { consumers.entries[name] = consumer }
        let names = changed.count == 1 ? first : "\(first) and \(changed.count - 1) more"
        journal.append(.consumerChanged(names, .imported, author: change.author), at: change.at)
        return .applied
    }

    /// Finds a key that would identify two consumers.
    private func sharedKey(in change: APIConsumerImport) -> APIConsumerChangeRefusal? {
        var owners: [SecretDigest.InlineWords: String] = [:]
        for entry in change.entries {
            for key in entry.consumer.keys {
                if let other = owners.updateValue(entry.name, forKey: key.digest.words), other != entry.name {
                    return .sharedKey(entry.name, with: other)
                }
            }
        }
        if owners.isEmpty { return nil }
        for (name, consumer) in consumers.entries {
            for key in consumer.keys {
                if let other = owners[key.digest.words], other != name { return .sharedKey(other, with: name) }
            }
        }
        return nil
    }
}
