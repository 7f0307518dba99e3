import Model
import Posix
import State

/// Handles admin API requests by calling the node's services.
package struct AdminHandler: AdminRequestHandler {
    let services: any AdminServices
    private var access: AdminAccessControl
    private let log = AdminRequestLog()
    let edits = ConfigurationEditQueue()

    /// - Parameters:
    ///   - allowedHosts: The lowercase host names under which clients may reach the API.
    ///   - token: The token that gives all rights. If there is none, the node's owners have them.
    package init(services: any AdminServices, allowedHosts: Set<String>, token: AdminToken? = nil) {
        self.services = services
        access = AdminAccessControl(
            fullAccess: token.map { .holders(of: $0) } ?? .owners, allowedHosts: allowedHosts,
            services: services)
    }

    /// This handler for a listener that admits only named tokens.
    package var requiringNamedTokens: AdminHandler {
        var handler = self
        handler.access.fullAccess = .nobody
        return handler
    }

    package var requiresToken: Bool { access.requiresToken }

    package func checkAdmission(_ head: AdminRequest) -> AdminRequestReader.Admission {
        access.checkAdmission(head, log)
    }

    package func liveSnapshot() -> EventStreamClusterSnapshot? { services.live() }

    /// Handles an admin API request and calls `respond` exactly once, either synchronously or later on another thread.
    package func handle(_ request: AdminRequest, respond: @escaping @Sendable (AdminResponse) -> Void) {
        let respond = { @Sendable (response: AdminResponse) in
            respond(response.withInstance(request.path).applyingIfNoneMatch(request))
        }
        do throws(ParsedAdminOperation.Rejection) {
            let admission = try access.admit(request, at: .now())
            let principal = admission.principal ?? AdminPrincipal(author: request.author, grant: .upstreams([]))
            var request = request
            request.author = principal.author
            let action = try ParsedAdminOperation.parseArguments(
                admission.operation, request, .init(values: admission.parameters))
            let options = admission.operation.isReviewed ? try ParsedAdminOperation.reviewOptions(request) : nil
            let finish: Respond = { [log, request, services] response in
                log.record(request, admission.operation, by: principal.author, response)
                guard admission.operation.waitsUntilInForce, response.status < 300 else {
                    return respond(principal.grant.upstreams == nil ? response : response.withoutSuggestion)
                }
                services.waitUntilInForce { laggingNodes in
                    var response = response
                    response.laggingNodes = laggingNodes
                    respond(response)
                }
            }
            guard let options else { return serve(action, by: principal, ReviewOptions(), finish) }
            review(action, options, finish) { serve(action, by: principal, options, $0) }
        } catch {
            respond(error.response)
        }
    }

    /// Submits the key-value changes that `handle` has batched to Raft. Call this once after handling all requests that
    /// have arrived.
    package func flush() { services.flush() }

    private func serve(
        _ action: ParsedAdminOperation, by principal: AdminPrincipal, _ options: ReviewOptions,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let author = principal.author
        switch action {
        case .document: respond(.json(OpenAPIDocument.make(version: services.describeNode().version)))
        case .version: respond(.json(VersionDocument(services.describeNode())))
        case .access(let operation): serve(access: operation, by: principal, respond)
        case .node: respond(.json(services.describeNode()))
        case .upgrade: services.upgrade { respond(Self.response($0) { .json($0) }) }
        case .status(let consistency): respondWithStatus(consistency, respond) { .json($0) }
        case .health(let consistency):
            respondWithStatus(consistency, respond) { .json(HealthDocument(ClusterHealth($0))) }
        case .leader(let consistency): respondWithStatus(consistency, respond) { .json(LeaderDocument($0)) }
        case .orderAddresses(let order): services.orderAddresses(order) { respond(Self.response(accepting: $0)) }
        case .liveness: respond(.text("live\n"))
        case .dashboard: respond(.dashboard())
        case .liveDocument: respond(.json(services.live().live))
        case .stream(let subscription): respond(.stream(subscription))
        case .metrics(let filter): respond(.metrics(services.metrics().text(filter)))
        case .readiness:
            if let reason = services.notReadyReason() {
                respond(.problem(503, reason))
            } else {
                respond(.text("ready\n"))
            }
        case .upstreams(nil, let consistency), .backends(let consistency):
            respondWithStatus(consistency, respond) { .json(BackendsDocument(upstreams: $0.upstreams)) }
        case .upstreams(let name?, let consistency):
            respondWithStatus(consistency, respond) { .upstream(name, in: $0) }
        case .listeners(let consistency):
            withConfiguration(consistency, respond) { .json(ListenersDocument($0?.listeners ?? [])) }
        case .rateLimits(let consistency):
            withConfiguration(consistency, respond) {
                .json(RateLimitsDocument($0?.rateLimits ?? [], routes: $0?.routes ?? []))
            }
        case .quotas(let consumer, let consistency): listQuotas(of: consumer, consistency, respond)
        case .resetQuota(let reset): resetQuota(reset, author: author, respond)
        case .members(let consistency):
            respondWithStatus(consistency, respond) { .json(MembersDocument(members: $0.nodes)) }
        case .registrations(let upstream, let consistency):
            listRegistrations(in: upstream, consistency, respond)
        case .register(let key, let registration): register(registration, as: key, respond)
        case .deregister(let key):
            services.deregister(key, options) { result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
            }
        case .trust(let operation): serve(operation, author: author, respond)
        case .changeMember(let memberRequest, let isForced):
            let change = MemberChangeCommand(memberRequest, author: author, at: .now())
            services.changeMember(change, isForced: isForced, options) { respond(Self.response(accepting: $0)) }
        case .transferLeadership(let target):
            services.transferLeadership(LeadershipTransferRequest(to: target, author: author, at: .now())) {
                respond(Self.response(accepting: $0))
            }
        case .configuration(let operation) where principal.grant.role == .preview:
            servePreview(operation, for: principal, options, respond)
        case .configuration(let operation): serve(operation, for: principal, options, respond)
        case .events(let sequence, let consistency):
            services.readState(consistency) { result in
                respond(
                    Self.response(result) { state in
                        let journal = state.journal.including(services.localEvents())
                        return .json(EventsDocument(journal, after: sequence, names: state.members.mapValues(\.name)))
                    })
            }
        case .selectBackend(let backend): select(backend, author: author, respond)
        case .setMode(let backend, let mode):
            setMode(backend, mode, author: author, options, respond)
        case .edit(let edit, let expected):
            edits.run { done in
                self.edit(edit, expected: expected, author: author, options) { response in
                    respond(response)
                    done()
                }
            }
        case .requests(let parameters): listRequests(parameters, for: principal, respond)
        case .consumers(let consistency): listConsumers(consistency, respond)
        case .changeConsumer(let name, let change): self.change(name, change, author: author, respond)
        case .signOut(let subject): signOut(subject, author: author, respond)
        case .importConsumers(let entries): importConsumers(entries, author: author, respond)
        case .createConsumerKey(let name): createKey(of: name, author: author, respond)
        case .setConsumerPassword(let name, let password): setPassword(of: name, to: password, author: author, respond)
        case .testNotifications: services.testNotifications { result in respond(Self.response(result) { .json($0) }) }
        case .purgeCache(let purge):
            services.purgeCache(CachePurgeChange(purge, author: author, at: .now())) { result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
            }
        case .readKey(let key, let consistency):
            services.readKey(key, consistency) { result in
                respond(Self.response(result) { .value(of: key, $0) })
            }
        case .listKeys(let prefix, let consistency):
            services.listKeys(prefix: prefix, consistency) { result in
                respond(Self.response(result) { .json(KeysDocument($0)) })
            }
        case .snapshot(let consistency):
            services.snapshot(consistency) { respond(Self.response($0, success: Self.backup)) }
        case .secrets(let operation): serve(operation, author: author, respond)
        case .changeKey(let key, let value, let conditions): change(key, to: value, conditions[...], respond)
        }
    }

    /// Sets a key in the key-value store, or deletes it if `value` is nil. The preconditions in `conditions` are tried
    /// in turn until one is met.
    private func change(
        _ key: KeyValueKey, to value: [UInt8]?, _ conditions: ArraySlice<KeyValueChange.Condition>,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let change = KeyValueChange(key: key, value: value, condition: conditions.first ?? .any, at: .now())
        services.changeKey(change) { result in
            if case .failure(.refused(.keyConflict)) = result, conditions.count > 1 {
                self.change(key, to: value, conditions.dropFirst(), respond)
                return flush()
            }
            respond(Self.response(result) { .changed(key, $0, isDeletion: value == nil) })
        }
    }

    private func respondWithStatus(
        _ consistency: AdminServices.Consistency, _ respond: @escaping @Sendable (AdminResponse) -> Void,
        _ makeResponse: @escaping @Sendable (StatusDocument) -> AdminResponse
    ) {
        services.status(consistency) { respond(Self.response($0, success: makeResponse)) }
    }

    /// Returns 202 for a committed member change or leadership transfer. The leader carries it out asynchronously, and
    /// the status shows its progress.
    private static func response(accepting result: Result<Void, AdminError>) -> AdminResponse {
        response(result) { .json(AcceptedDocument(accepted: true), status: 202) }
    }

    static func response<Value>(
        _ result: Result<Value, AdminError>, success: (Value) -> AdminResponse
    ) -> AdminResponse {
        switch result {
        case .success(let value): success(value)
        case .failure(let failure): response(failure)
        }
    }

    static func response(_ failure: AdminError) -> AdminResponse {
        switch failure {
        case .invalid(let problems):
            .problem(
                422, "the configuration has \(problems.count) problem(s); nothing was changed",
                hint: "fix the listed problems", problems: problems)
        case .refused(let refusal):
            .problem(status(of: refusal), "\(refusal)", isRetryable: refusal.isRetryable)
        case .harmful(let review): .refusing(review)
        case .upgrade(let reason), .notPossible(let reason): .problem(409, reason)
        case .unavailable(let reason): .problem(503, reason, isRetryable: true)
        case .timedOut:
            .problem(
                504, "timed out; the change may still take effect", hint: "check before you retry")
        }
    }

    private static func status(of refusal: StateCommandRefusal) -> UInt16 {
        switch refusal {
        case .beyondLimit: 400
        case .secret(.unknownSecret), .secret(.unknownCertificate), .secret(.noPreviousCertificate): 404
        case .secret(.inUse), .secret(.unsuitable): 409
        case .adminToken(.unknown): 404
        case .adminToken(.exists): 409
        case .revisionConflict, .keyConflict: 412
        case .trust(.unknownToken): 404
        case .trust, .unusableBackend, .lastBackend, .concurrentChange: 409
        case .unknownBackend, .unknownUpstream, .registration(.unknown), .consumer: 404
        case .registration(.alreadyConfigured), .registration(.alreadyRegistered), .registration(.notGranted): 409
        case .staleTerm, .member, .tooMany, .unsupportedByMembers, .awaitsUpgrade, .belowLevel: 409
        }
    }
}
