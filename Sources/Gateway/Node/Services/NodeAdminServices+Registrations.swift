import Admin
import Model
import Posix
import Raft
import State

/// The admin services for self-registering backends. New and changed registrations go through the Raft log. Renewals
/// bypass the log and reach the leader in this node's next status reports.
extension NodeAdminServices {
    var registrationServices: AdminServices.RegistrationServices {
        AdminServices.RegistrationServices(put: register, remove: deregister)
    }

    private func register(
        _ key: BackendRegistrationKey, _ registration: BackendRegistration,
        _ completion: @escaping AdminServices.Completion<Bool>
    ) {
        let current = view.current
        if let entry = current?.state.registrations.entries[key], entry.registration == registration {
            guard let raft = current?.raft, raft.hasQuorum, raft.leader != nil else {
                return completion(.failure(.unavailable("no leader would receive the renewal; try another node")))
            }
            renewals.record(entry.serial)
            return completion(.success(true))
        }
        let upstreams = dataPlane.configuration?.upstreams.map(\.name) ?? []
        guard upstreams.contains(key.upstream) else {
            return completion(.failure(.refused(.unknownUpstream(key.upstream))))
        }
        let backend = BackendKey(upstream: key.upstream, address: .tcp(registration.address))
        let upstream = dataPlane.configuration?.upstreams.first { $0.name == key.upstream }
        if let reason = upstream?.refusal(of: backend.address, node.controlPorts) {
            return completion(.failure(.refused(.registration(.notGranted(backend, reason)))))
        }
        if let shortage = current?.state.registrations.capacityRefusal(for: key, among: upstreams) {
            return completion(.failure(.refused(shortage)))
        }
        propose(.register(BackendRegistrationChange(key: key, registration: registration, at: .now()))) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied: .success(false)
                    case .unchanged: .success(true)
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("unexpected outcome of a registration")
                    }
                })
        }
    }

    private func deregister(_ key: BackendRegistrationKey, _ completion: @escaping AdminServices.Completion<Void>) {
        propose(.deregister(BackendRegistrationRemoval(key: key, at: .now()))) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied, .unchanged: .success(())
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("unexpected outcome of a deregistration")
                    }
                })
        }
    }
}
