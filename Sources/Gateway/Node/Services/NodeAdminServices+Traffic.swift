import Admin
import HTTP
import Model
import Posix
import Proxy
import Raft
import State

/// The changes to backends, consumers and the cache. Each node puts one into effect when it applies the log entry.
extension NodeAdminServices {
    func setMode(_ change: BackendModeChange, _ completion: @escaping AdminCompletion<Void>) {
        var change: BackendModeChange = change
        let isDispensable: Bool =
            context.dataPlane.configuration?.essentialUpstreams.contains(change.backend.upstream) == false
        if isDispensable { change.sparesLastBackend = false }
        commit(.setBackendMode(change), completion)
    }

    func selectBackend(_ change: BackendSelectionChange, _ completion: @escaping AdminCompletion<Void>) {
        commit(.selectBackend(change), completion)
    }

    /// New and changed registrations go through the Raft log. Renewals bypass the log and reach the leader in this
    /// node's next status reports.
    func register(
        _ key: BackendRegistrationKey, _ registration: BackendRegistration,
        _ completion: @escaping AdminCompletion<Bool>
    ) {
        let current = view.current
        if let entry = current?.state.registrations.entries[key], entry.registration == registration {
            guard let raft = current?.raft, raft.hasQuorum, raft.leader != nil else {
                return completion(.failure(.unavailable("no leader would receive the renewal; try another node")))
            }
            context.renewals.record(entry.serial)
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
            completion(result.failingIfRefused.map { $0 == .unchanged })
        }
    }

    func deregister(
        _ key: BackendRegistrationKey, _ options: ReviewOptions, _ completion: @escaping AdminCompletion<Void>
    ) {
        let upstream = dataPlane.configuration?.upstreams.first { $0.name == key.upstream }
        let sparesLastBackend: Bool = options.refusesHarm && upstream?.scaling?.minimum != 0
        let command = ClusterStateCommand.deregister(BackendRegistrationRemoval(key: key, at: .now()))
        commit(conditional(command, on: sparesLastBackend ? .notLastBackend(key) : nil), completion)
    }

    func changeConsumer(_ change: APIConsumerChange, _ completion: @escaping AdminCompletion<Void>) {
        commit(.changeConsumer(change), completion)
    }

    func signOut(_ change: SignOutChange, _ completion: @escaping AdminCompletion<Void>) {
        let providers = dataPlane.configuration?.authProviders ?? []
        guard providers.contains(where: { $0.name == change.provider && $0.oidc != nil }) else {
            return completion(.failure(.refused(.consumer(.unknownSignInProvider(change.provider)))))
        }
        commit(.signOut(change), completion)
    }

    func importConsumers(_ change: APIConsumerImport, _ completion: @escaping AdminCompletion<Void>) {
        commit(.importConsumers(change), completion)
    }

    func usage(of consumer: String, in quota: RateLimit) -> QuotaUsage {
        let time = WallTime.now()
        return QuotaUsage(
            used: context.limits.limiter.usedRequests(of: consumer, in: quota, at: .now(), time),
            resetsAt: QuotaPeriod(quota.rate?.reset ?? .daily, at: time).end)
    }

    /// Counts are not in the Raft log, so this only makes sure that there is a quorum to tell.
    func reset(
        _ quota: RateLimit, of consumer: String, by author: String, _ completion: @escaping AdminCompletion<Void>
    ) {
        withCurrentState(orFail: completion) { state in
            guard state.level >= .fourth else { return completion(.failure(.refused(.belowLevel))) }
            context.limits.limiter.reset(quota, of: consumer, at: .now(), .now())
            Log.info(
                "limits: \(author) has reset the quota \(quota.name) of \(quoted(consumer))", [.event("quota-reset")])
            completion(.success(()))
        }
    }

    func purgeCache(_ change: CachePurgeChange, _ completion: @escaping AdminCompletion<Void>) {
        commit(.purgeCache(change), completion)
    }
}
