import Model
import Raft

extension ClusterEventJournal {
    /// The latest name of each node that the events introduce.
    package var nodeNames: [NodeID: String] {
        var names: [NodeID: String] = [:]
        for entry in knownEntries {
            if case .memberDescribed(let node, let name, _) = entry.event { names[node] = name }
            if case .memberAdded(let node, let name, _) = entry.event { names[node] = name }
        }
        return names
    }
}

extension ClusterEvent {
    /// The event's subject if it happens without an operator and may repeat without end, and nil otherwise.
    package var repeatingSubject: String? {
        switch self {
        case .backendHealthChanged(let backend, _): "backend \(backend)"
        case .backendRegistered(let backend, _), .backendDeregistered(let backend, _),
            .registrationExpired(let backend, _):
            "registration \(backend)"
        case .nameResolved(let name, _, _, _): "name \(name)"
        case .endpointsChanged(let service, _, _, _): "\(service)"
        case .certificateFailed(let name, _): "certificate \(name)"
        case _: nil
        }
    }
}
