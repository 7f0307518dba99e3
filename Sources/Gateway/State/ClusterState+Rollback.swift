import Model
import Posix

/// The modes and selections that changes of the configuration have removed, so that a rollback can restore them.
package struct RemovedBackendSettings: Equatable, Sendable {
    struct Mode: Equatable, Sendable {
        var backend: BackendKey
        var mode: BackendAdminMode
    }

    struct Selection: Equatable, Sendable {
        var backend: BackendKey
        var removedIn: ConfigurationRevision
    }

    /// Below this level nothing is recorded, because an older node would not reach the same state.
    package static let level = FeatureLevel.fifth
    static let maxEntries = 4096

    /// Both lists have their oldest entry first.
    var modes: [Mode] = []
    var selections: [Selection] = []

    package func lastSelection(of upstream: String) -> BackendAddress? {
        selections.last { $0.backend.upstream == upstream }?.backend.address
    }
}

extension ClusterState {
    /// Records the settings of the backends that the newest revision has removed.
    mutating func recordRemovedSettings(of previous: [BackendKey: ReplicatedBackendState]) {
        guard level >= RemovedBackendSettings.level else { return }
        let removed = previous.filter { backends[$0.key] == nil }
        if removed.isEmpty { return }
        removedSettings.modes.removeAll { removed[$0.backend] != nil }
        for (backend, record) in removed.sorted(by: { $0.key < $1.key }) {
            if record.mode != .enabled { removedSettings.modes.append(.init(backend: backend, mode: record.mode)) }
            if selectedBackends[backend.upstream] == backend.address { recordSelection(of: backend.upstream) }
        }
        removedSettings.modes = removedSettings.modes.suffix(RemovedBackendSettings.maxEntries)
    }

    /// Records the selection of an upstream that is about to lose it because of the newest revision.
    mutating func recordSelection(of upstream: String) {
        guard level >= RemovedBackendSettings.level, let address = selectedBackends[upstream] else { return }
        let backend = BackendKey(upstream: upstream, address: address)
        removedSettings.selections.append(.init(backend: backend, removedIn: revision))
        removedSettings.selections = removedSettings.selections.suffix(RemovedBackendSettings.maxEntries)
    }

    /// Keeps a later rollback from undoing a failover. Replacing a backend that a change has removed is no failover.
    mutating func forgetSelections(of upstream: String, replacing previous: BackendAddress?, isManual: Bool) {
        let isFailover = previous.map { address in
            backends[BackendKey(upstream: upstream, address: address)] != nil
                || address != removedSettings.lastSelection(of: upstream)
        }
        guard isManual || isFailover == true else { return }
        // The upstream may have had the same selection under a former name.
        let formerAddress: BackendAddress? = level >= .sixth ? previous : nil
        removedSettings.selections.removeAll { $0.backend.upstream == upstream || $0.backend.address == formerAddress }
    }

    /// Restores the modes of the backends that have returned, and the selections that were removed after `target`.
    mutating func restoreSettings(
        of target: ConfigurationRevision, replacing previous: [BackendKey: ReplicatedBackendState],
        where isAffected: (BackendKey) -> Bool
    ) {
        for entry in removedSettings.modes where previous[entry.backend] == nil {
            backends[entry.backend]?.mode = entry.mode
        }
        var visited: Set<String> = []
        for entry in removedSettings.selections where entry.removedIn > target && entry.removedIn < revision {
            let backend = entry.backend
            guard isAffected(backend), visited.insert(backend.upstream).inserted else { continue }
            // The addresses of a DNS name return a moment after their upstream.
            let isAwaited = backends[backend] == nil && selectedBackends[backend.upstream] == nil
            guard isAwaited || refusal(toSelect: backend) == nil else { continue }
            recordSelection(of: backend.upstream)
            selectedBackends[backend.upstream] = backend.address
        }
    }
}
