import Model
import Posix

/// A change of the backend that an upstream with the algorithm `failover` uses.
package enum BackendSelectionChange: Equatable, Sendable {
    /// An operator selects a backend.
    case manual(BackendKey, author: String, at: WallTime)
    case automatic([Replacement], at: WallTime)

    package static let maxReplacements = 1_000

    /// Takes effect only while `previous` is selected, so that a late proposal cannot undo a newer selection.
    package struct Replacement: Equatable, Sendable {
        package var upstream: String
        package var previous: BackendAddress?
        /// The backend to select, or nil if the upstream is gone or has another algorithm.
        package var next: BackendAddress?

        package init(upstream: String, previous: BackendAddress?, next: BackendAddress?) {
            self.upstream = upstream
            self.previous = previous
            self.next = next
        }
    }
}

extension ClusterState {
    mutating func apply(_ change: BackendSelectionChange) -> StateCommandOutcome {
        // The algorithm needs this level. Checking it here keeps every snapshot readable.
        guard level >= .third else { return .unchanged }
        switch change {
        case .manual(let backend, let author, let time): return select(backend, author: author, at: time)
        case .automatic(let replacements, let time):
            let before = selectedBackends
            for replacement in replacements where selectedBackends[replacement.upstream] == replacement.previous {
                if let next = replacement.next {
                    _ = select(BackendKey(upstream: replacement.upstream, address: next), author: nil, at: time)
                } else {
                    recordSelection(of: replacement.upstream)
                    selectedBackends[replacement.upstream] = nil
                }
            }
            return selectedBackends == before ? .unchanged : .applied
        }
    }

    private mutating func select(_ backend: BackendKey, author: String?, at time: WallTime) -> StateCommandOutcome {
        if let refusal = refusal(toSelect: backend) { return .refused(refusal) }
        let previous = selectedBackends.updateValue(backend.address, forKey: backend.upstream)
        guard previous != backend.address else { return .unchanged }
        forgetSelections(of: backend.upstream, replacing: previous, isManual: author != nil)
        journal.append(.backendSelected(backend, author: author), at: time)
        return .applied
    }

    /// Returns the backend that an upstream without a selection takes over from one that it replaces, as in a renaming.
    ///
    /// - Parameter upstreams: All upstreams of the newest revision.
    package func inheritedSelection(of name: String, among upstreams: [Upstream]) -> BackendAddress? {
        guard selectedBackends[name] == nil else { return nil }
        return selectedBackends.sorted { $0.key < $1.key }.first { former, address in
            refusal(toSelect: BackendKey(upstream: name, address: address)) == nil
                && !upstreams.contains { $0.name == former && $0.algorithm == .failover }
        }?.value
    }

    /// Returns why the backend cannot be the selected one, or nil if it can.
    package func refusal(toSelect backend: BackendKey) -> StateCommandRefusal? {
        guard let record = backends[backend] else { return .unknownBackend(backend) }
        if record.mode != .enabled { return .unusableBackend(backend, state: record.mode.rawValue) }
        let verdict = record.clusterVerdict(on: backend)
        return verdict.status == .down ? .unusableBackend(backend, state: "down (\(verdict.reason))") : nil
    }

    /// Returns whether the backend is enabled and not known to be down.
    package func isUsable(_ backend: BackendKey) -> Bool {
        guard let record = backends[backend], record.mode == .enabled else { return false }
        return record.summaryVerdict(on: backend, backendLocality).status != .down
    }

    package func isLastUsable(_ backend: BackendKey) -> Bool {
        isUsable(backend)
            && !backends.keys.contains { $0.upstream == backend.upstream && $0 != backend && isUsable($0) }
    }
}
