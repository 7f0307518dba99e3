import Model
import Posix

/// Applies changes to self-registered backends. The registered and the configured addresses of an upstream never
/// overlap, but an address from DNS or Kubernetes may also be registered.
extension ClusterState {
    mutating func apply(_ change: BackendRegistrationChange) -> StateCommandOutcome {
        let existing = registrations.entries[change.key]?.registration
        if existing == change.registration { return .unchanged }
        let backend = BackendKey(upstream: change.key.upstream, address: change.registration.address)
        if let owner = registrations.key(of: backend.address, in: backend.upstream) {
            if owner != change.key { return .refused(.registration(.alreadyRegistered(backend, by: owner.id))) }
        } else if backends[backend] != nil, !isDiscovered(backend) {
            return .refused(.registration(.alreadyConfigured(backend)))
        }
        if existing == nil, registrations.entries.count == BackendRegistrations.Limit.count {
            return .refused(.tooMany(what: "registrations", limit: BackendRegistrations.Limit.count))
        }
        if let existing, existing.address != change.registration.address {
            removeBackendRecord(BackendKey(upstream: backend.upstream, address: existing.address))
        }
        registrations.set(change.registration, for: change.key)
        backends[backend] = backends[backend] ?? ReplicatedBackendState()
        journal.append(.backendRegistered(backend, id: change.key.id), at: change.at)
        return .applied
    }

    mutating func apply(_ change: BackendRegistrationRemoval) -> StateCommandOutcome {
        guard let backend = removeRegistration(change.key) else { return .refused(.registration(.unknown(change.key))) }
        journal.append(.backendDeregistered(backend, id: change.key.id), at: change.at)
        return .applied
    }

    /// Removes the registrations with the given serial numbers. A backend that has registered again since has a new
    /// serial and is kept, because the leader had not seen that registration when it proposed the expiry.
    mutating func expireRegistrations(_ serials: [UInt64], at time: WallTime) -> StateCommandOutcome {
        let expiredSerials = Set(serials)
        let expiredKeys = registrations.entries.filter { expiredSerials.contains($0.value.serial) }.keys.sorted()
        for key in expiredKeys {
            guard let backend = removeRegistration(key) else { continue }
            journal.append(.registrationExpired(backend, id: key.id), at: time)
        }
        return expiredKeys.isEmpty ? .unchanged : .applied
    }

    /// Removes the registrations whose address a new configuration lists, because the configured backend takes
    /// precedence.
    mutating func removeRegistrations(configuredAs configured: [BackendKey]) {
        let configured = Set(configured)
        for (key, entry) in registrations.entries.sorted(by: { $0.key < $1.key })
        where configured.contains(BackendKey(upstream: key.upstream, address: entry.registration.address)) {
            _ = registrations.remove(key)
        }
    }

    var registeredBackends: [BackendKey] {
        registrations.entries.map { BackendKey(upstream: $0.key.upstream, address: $0.value.registration.address) }
    }

    private mutating func removeRegistration(_ key: BackendRegistrationKey) -> BackendKey? {
        guard let registration = registrations.remove(key) else { return nil }
        let backend = BackendKey(upstream: key.upstream, address: registration.address)
        removeBackendRecord(backend)
        return backend
    }

    private mutating func removeBackendRecord(_ backend: BackendKey) {
        if !isDiscovered(backend) { backends[backend] = nil }
    }

    private func isDiscovered(_ backend: BackendKey) -> Bool {
        resolvedBackends.contains(backend) || kubernetesEndpoints.contains(backend)
    }
}

/// A command that registers a backend or updates its registration.
package struct BackendRegistrationChange: Equatable, Sendable {
    package var key: BackendRegistrationKey
    package var registration: BackendRegistration
    package var at: WallTime

    package init(key: BackendRegistrationKey, registration: BackendRegistration, at: WallTime) {
        self.key = key
        self.registration = registration
        self.at = at
    }
}

package struct BackendRegistrationRemoval: Equatable, Sendable {
    package var key: BackendRegistrationKey
    package var at: WallTime

    package init(key: BackendRegistrationKey, at: WallTime) {
        self.key = key
        self.at = at
    }
}
