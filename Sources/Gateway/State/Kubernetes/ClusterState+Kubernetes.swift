import Model
import Posix

/// A command with which the leader replicates the Kubernetes endpoints that have come and gone.
package struct KubernetesEndpointsChange: Equatable, Sendable {
    package struct Update: Equatable, Sendable {
        package var key: KubernetesBackendKey
        package var added: [SocketAddress]
        package var removed: [SocketAddress]

        package init(_ key: KubernetesBackendKey, added: [SocketAddress] = [], removed: [SocketAddress] = []) {
            self.key = key
            self.added = added
            self.removed = removed
        }
    }

    /// The Services that the configuration no longer has.
    package var forgotten: [KubernetesBackendKey]
    package var updates: [Update]
    package var at: WallTime

    package init(forgotten: [KubernetesBackendKey] = [], updates: [Update] = [], at: WallTime) {
        self.forgotten = forgotten
        self.updates = updates
        self.at = at
    }

    package var isEmpty: Bool { forgotten.isEmpty && updates.isEmpty }
}

extension ClusterState {
    mutating func apply(_ change: KubernetesEndpointsChange) -> StateCommandOutcome {
        guard level >= .third else { return .unchanged }
        let ofOtherSources = resolvedBackends.backends.union(registeredBackends)
        var hasChanged = false
        func removeRecords(_ addresses: some Sequence<SocketAddress>, of upstream: String) {
            for address in addresses {
                let backend = BackendKey(upstream: upstream, address: address)
                if !ofOtherSources.contains(backend), !kubernetesEndpoints.contains(backend) { backends[backend] = nil }
            }
            hasChanged = true
        }
        for key in change.forgotten where kubernetesEndpoints[key] != nil {
            removeRecords(kubernetesEndpoints.forget(key), of: key.upstream)
        }
        for var update in change.updates {
            let key = update.key
            // A backend that has a record but no source is one that the gateway file lists, and that takes precedence.
            update.added.removeAll { address in
                let backend = BackendKey(upstream: key.upstream, address: address)
                return backends[backend] != nil && !ofOtherSources.contains(backend)
                    && !kubernetesEndpoints.contains(backend)
            }
            guard let applied = kubernetesEndpoints.apply(update) else { continue }
            removeRecords(applied.removed, of: key.upstream)
            for address in applied.added {
                let backend = BackendKey(upstream: key.upstream, address: address)
                if backends[backend] == nil { backends[backend] = ReplicatedBackendState() }
            }
            journal.append(
                .endpointsChanged(
                    key, endpoints: kubernetesEndpoints[key]?.count ?? 0, new: applied.added.count,
                    gone: applied.removed.count), at: change.at)
        }
        return hasChanged ? .applied : .unchanged
    }

    /// Removes the endpoints that a new configuration lists itself, because the configured backend takes precedence.
    mutating func removeKubernetesEndpoints(configuredAs configured: [BackendKey]) {
        let shared = Dictionary(grouping: configured.filter(kubernetesEndpoints.contains), by: \.upstream)
        for key in kubernetesEndpoints.keys {
            guard let backends = shared[key.upstream] else { continue }
            _ = kubernetesEndpoints.apply(.init(key, removed: backends.compactMap(\.address.socketAddress)))
        }
    }
}
