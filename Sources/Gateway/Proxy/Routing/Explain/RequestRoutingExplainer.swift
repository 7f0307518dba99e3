import HTTP
import Model
import Posix
import TLS

/// Runs a request through the steps of its route, using the workers' own code, and records each decision for `gwnode
/// explain`.
struct RequestRoutingExplainer: RequestStepRunner {
    /// A request with the route whose steps it passes through.
    struct Subject {
        let request: SyntheticRequest
        let route: Route
        let plan: UnsafePointer<RoutePlan>
        let redirectPort: UInt16
        let listener: Listener
    }

    private(set) var explanation: Explanation = Explanation()
    private let gateway: ExplainedGateway
    private let assumed: RequestToExplain
    private let headers: BackendRequestHeaders
    /// The name of the listener to which the request's host is redirected.
    private var redirectTarget: String?
    private var variables: RequestVariables?
    private var consumer: UnsafePointer<CompiledAPIConsumer>?
    private var hasAuth: Bool = false
    private var explainedLimits = 0
    private var cacheDecisions: [String] = []
    private var forwardedToken = UnsafeRawBufferPointer.empty
    private var protectedPath: (_ file: [UInt8], _ segments: Int) -> String? = { _, _ in nil }
    private let arena = MemoryArena()
    /// Scratch space for one step at a time.
    private let buffer: UnsafeMutableRawBufferPointer

    /// Prepares to trace how the gateway would handle `request`, for `gwnode explain`.
    ///
    /// - Parameter usableBackends: Returns the addresses of the named upstream's backends that currently accept
    ///   requests.
    init(
        _ request: SyntheticRequest, as assumed: RequestToExplain, in gateway: ExplainedGateway,
        usableBackends: (String) -> [String]
    ) {
        (self.gateway, self.assumed) = (gateway, assumed)
        headers = request.headers(as: assumed, in: gateway, arena)
        buffer = .allocate(byteCount: Self.minimumBufferSize + 2 * request.bytes.count, alignment: 16)
        defer { buffer.deallocate() }
        guard let listener = listener(for: request) else { return }
        var redirected = document
        explainRoute(request, on: listener, usableBackends: usableBackends)
        doubtUnusedIdentity()
        guard redirectTarget != nil, document.status == Int(LocalResponse.httpsRedirect.status) else { return }
        // The route has no say in a listener's redirect, and would only distract.
        redirected.status = document.status
        document = redirected
    }

    private mutating func explainRoute(
        _ request: SyntheticRequest, on listener: Listener, usableBackends: (String) -> [String]
    ) {
        if let endpoint = configuration.signInEndpoint(of: request) {
            guard passesSteps(subject(request, .unmatched(.none), path: "/", listener)) else { return }
            record("authentication", "\(endpoint), to which the gateway responds itself")
            return respond(with: .redirected(302), on: listener)
        }
        recordReplacedHeaders(of: request)
        let finder: StandaloneRouteMatcher = gateway.matcher
        guard let match = finder.find(request, headers, listener: listener.name) else {
            record("route", "no route matches the request")
            if let nearest = gateway.nearMiss.description(of: request, headers, listener: listener.name) {
                record("nearest", nearest)
            }
            let subject = subject(request, .unmatched(configuration.unmatchedBehavior), path: "/", listener)
            if passesSteps(subject) { respond(with: .noRoute, on: listener, subject.plan) }
            return
        }
        let route = gateway.routes[match.route]
        explanation.route = route
        document.route = route.label
        document.part = route.part
        hasAuth = !route.behavior.auth.isEmpty
        document.index = gateway.indexInFile(ofRoute: match.route)
        record("route", "\(route.label): \(reason(route, path: route.paths[match.path]))")
        if let conflict = match.conflict {
            record("readings", conflict.description(among: gateway.routes))
            return respond(with: .ambiguousRequest, on: listener)
        }
        protectedPath = { [headers] in
            finder.protectedPath(ofFile: $0, after: $1, on: match, request, headers, listener: listener.name)
        }
        let subject = subject(request, route, path: route.paths[match.path], listener)
        if passesSteps(subject) { explainForwarding(subject, usableBackends: usableBackends) }
    }

    private var document: ExplanationDocument {
        get { explanation.document }
        set { explanation.document = newValue }
    }

    private var configuration: GatewayConfiguration { gateway.configuration }
    private var consumers: APIConsumerDirectory { gateway.consumers }
    private var client: IPAddress { headers.context.client }

    private var parsed: ParsedRequest {
        ParsedRequest(
            head: headers.head, bytes: headers.source, trustedField: headers.context.trustedField, trace: headers.trace)
    }

    private mutating func recordReplacedHeaders(of request: SyntheticRequest) {
        var headers = headers
        for index in 0..<request.head.fieldCount {
            let field = request.fields[index]
            if field.known == .host || field.known == .connection || headers.forwards(field, request.fields) {
                continue
            }
            let name = request.bytes.bytes(in: field.name)
            if headers.forwardsIfKept(field, request.fields) {
                record("headers", "\(String(decoding: name, as: UTF8.self)) passes only with requestHeaders.keep")
                continue
            }
            let value = headers.firstValue(of: name, request.fields)
            if value?.equalsExactly(request.bytes.bytes(in: field.value)) == true { continue }
            let change = value.map { "becomes \(String(decoding: $0, as: UTF8.self))" } ?? "is removed"
            record("headers", "\(String(decoding: name, as: UTF8.self)) \(change) before routing")
        }
    }

    private mutating func record(_ step: String, _ decision: String) { document.record(step, decision) }

    /// Records that the request cannot be as it was described.
    private mutating func doubt(_ step: String, _ reason: String) {
        record(step, reason)
        explanation.doubt = explanation.doubt ?? reason
    }

    /// A route that has lost its `auth` serves every identity, so a test of one would keep passing.
    private mutating func doubtUnusedIdentity() {
        guard assumed.identity != nil, !hasAuth, document.status.map({ $0 < 300 }) ?? true, document.route != nil else {
            return
        }
        doubt("authentication", "the route has no auth, so it serves everybody and the identity is not used")
    }

    private mutating func respond(
        with response: LocalResponse, lines: [UInt8] = [], on listener: Listener,
        _ plan: UnsafePointer<RoutePlan>? = nil
    ) {
        document.status = Int(response.status)
        predictResponse(from: .gateway(response, lines: lines), on: listener, plan)
    }

    private mutating func predictResponse(
        from source: PredictedResponse.Source, on listener: Listener, _ plan: UnsafePointer<RoutePlan>?
    ) {
        explanation.response = PredictedResponse(
            source: source, plan: plan, variables: variables, listener: listener, arena: arena)
    }

    /// Returns the listener on the request's port, or else the first one for its scheme. Returns nil if there is none.
    private mutating func listener(for request: SyntheticRequest) -> Listener? {
        guard let listener = request.listener(in: configuration) else {
            doubt("listener", "no listener for \(request.isSecure ? "https" : "http")")
            return nil
        }
        if !listener.ports.contains(request.port), !request.canOnlyMean(listener, in: configuration) {
            explanation.doubt =
                "no listener for this scheme has port \(request.port); put a listener's port into the URL"
        }
        redirectTarget = listener.redirectTo
        var redirect: String = listener.redirectTo.map { ": redirects all requests to \($0)" } ?? ""
        if let target = listener.redirectCertifiedTo {
            if gateway.tlsServers[target]?.hasCertificate(for: String(decoding: request.host, as: UTF8.self)) == true {
                redirectTarget = target
                redirect = ": redirects this host to \(target), which has a certificate for it"
            } else if gateway.hostsOfLostCertificates[target]?.contains(request.host) == true {
                redirectTarget = target
                redirect =
                    ": redirects this host to \(target), because this node cannot load a certificate that may be for it"
            } else {
                redirect = ": serves this host while \(target) has no certificate for it"
            }
        }
        record("listener", "\(listener.name), port \(listener.port)\(redirect)")
        if request.isSecure, let server = gateway.tlsServers[listener.name] {
            record(
                "certificate", Self.describe(server.selection(for: String(decoding: request.serverName, as: UTF8.self)))
            )
        }
        return listener
    }

    private static func describe(_ selection: CertificateSelection) -> String {
        let names: String = selection.entries.map(\.description).joined(separator: " or ")
        if selection.coversName { return names }
        let effect: String = names.isEmpty ? "a TLS error" : "the default, \(names)"
        return "none covers this host now, so clients get \(effect)"
    }

    private func reason(_ route: Route, path: String) -> String {
        let host = route.hosts == [.any] ? (route.everyHost ? "every host" : "any host") : "matching host"
        let conditions = route.match == .all ? "" : ", and \(route.match) holds"
        let priority = route.priority == 0 ? "" : "priority \(route.priority), "
        return "\(priority)\(host), \(route.pathType == .exact ? "exact path" : "longest prefix") \(path)\(conditions)"
    }

    // MARK: - Steps

    private func subject(_ request: SyntheticRequest, _ route: Route, path: String, _ listener: Listener) -> Subject {
        let clients = CompiledClientPolicy(configuration.clients)
        defer { clients.deallocate() }
        // Nothing is counted, so the counters need not outlive this call.
        let limits = route.behavior.rateLimits.compactMap { gateway.rateLimits[$0] }.map {
            ($0.name, RateLimitWithStats(limit: $0, stats: RateLimitStats()))
        }
        let plan = RoutePlan(
            route, path: path,
            targets: RouteUpstreamIndexMap.RouteTargets(upstreams: Array(0..<Int32(route.upstreams.count)), mirror: -1),
            clients: clients, runtime: RouteCountersOwner(workers: 1), limits: Dictionary(limits) { first, _ in first },
            providers: configuration.authProviders, issuers: [:], in: arena)
        let redirectPort = configuration.listeners.first { $0.name == redirectTarget }?.port ?? 0
        return Subject(
            request: request, route: route, plan: arena.copy(plan), redirectPort: redirectPort, listener: listener)
    }

    /// Returns false if the gateway responds itself.
    private mutating func passesSteps(_ subject: Subject) -> Bool {
        let request = subject.request
        let copy = UnsafeRawBufferPointer(arena.copy([UInt64](repeating: 0, count: buffer.count / 8)))
        let count = RequestVariables.write(
            request.head, of: request.bytes, request.fields, headers.trace, for: subject.plan, client: client,
            isSecure: headers.context.isHTTPS(parsed, request.fields), headers: headers,
            into: UnsafeMutableRawBufferPointer(mutating: copy))
        variables = count.map { RequestVariables(UnsafeRawBufferPointer(rebasing: copy[..<$0])) }
        let result = count == nil ? .respond(.invalidRequest(.headTooLarge)) : runSteps(parsed, subject, subject.plan)
        if let response = result.localResponse {
            respond(with: response, lines: result.lines, on: subject.listener, subject.plan)
        } else {
            predictResponse(from: .content, on: subject.listener, subject.plan)
        }
        return result.isNext
    }

    /// Returns false if a connection for the URL's host cannot serve the host of the request.
    private mutating func explainHandshake(_ subject: Subject) -> Bool {
        let request: SyntheticRequest = subject.request
        if !request.serverName.withUnsafeBytes({ request.host.isEqualIgnoringCase(to: $0) }),
            let hosts = PassthroughHosts(of: subject.listener, in: configuration),
            hosts.isMisdirected(request.host, isHTTP2: subject.listener.supportsHTTP2, hasRoute: document.route != nil)
        {
            return false
        }
        guard let settings = subject.listener.tls?.settings.clientCertificates else { return true }
        let policy = ClientCertificatePolicy(settings)
        switch (policy.covers(name: request.serverName), settings.mode) {
        case (false, _): record("handshake", "clients of this server name are not asked for a certificate")
        case (true, .optional): record("handshake", "clients may send a certificate")
        case (true, .required) where assumed.assumesValidCredentials || assumed.certificate != nil:
            record("handshake", "assuming a client certificate; other clients are refused")
        case (true, .required): doubt("handshake", "the listener refuses clients without a certificate; give one")
        }
        return request.host.withLowercasedHost { policy.allows($0, onConnectionFor: request.serverName) }
    }

    mutating func run(_ step: RequestStep, _ parsed: ParsedRequest, _ subject: Subject) -> StepResult {
        let (request, plan) = (subject.request, subject.plan)
        let lines = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: buffer[..<BufferPool.smallCapacity]))
        switch step {
        case .checks:
            let checks = RequestChecks(
                plan, gatewayBodyLimit: configuration.clients.limits.bodyBytes,
                redirect: ListenerRedirect(
                    port: subject.redirectPort,
                    servesProxiedHTTPS: configuration.servesProxiedHTTPS(on: subject.listener)))
            let scheme: ReportedScheme = headers.context.reportedScheme(parsed, request.fields)
            let result = checks.check(parsed, isMisdirected: !explainHandshake(subject), lines: lines) { scheme }
            if result.isNext, subject.redirectPort != 0, scheme == .https {
                record("checks", "not redirected, because a trusted proxy reports HTTPS")
            }
            if result.localResponse == .malformedRequest(.bodyTooLarge) {
                recordBodyLimit(plan.pointee.maxBodyBytes)
            } else if let response = result.localResponse {
                record("checks", "\(response.reason)")
            }
            return result
        case .addresses(let rules):
            let result = rules.pointee.check(client)
            record("addresses", "\(client) \(result.isNext ? "is allowed" : "is denied")")
            return result
        case .clientSubjects(let rules) where !assumed.assumesValidCredentials:
            let identity: ClientIdentity = headers.context.identity
            let result: StepResult = rules.pointee.check(identity)
            let client: String = identity.isEmpty ? "a client without a certificate" : "this certificate"
            record("certificate", "\(client) \(result.isNext ? "is allowed" : "is denied")")
            return result
        case .clientSubjects:
            let lists = subject.route.behavior.accessLists.map(\.clientSubjects).filter { !$0.isEmpty }
            let alternatives = Set(lists.map { $0.map(\.description).joined(separator: " or ") })
            let subjects = alternatives.sorted().joined(separator: ", and for ")
            record("certificate", "assuming a client certificate for \(subjects); other clients get 403")
            return .next
        case .rateLimits(let limits, let end):
            for rule in limits.pointee.rules[explainedLimits..<end] {
                let name = String(decoding: rule.name, as: UTF8.self)
                guard let limit = gateway.rateLimits[name] else { continue }
                rule.applies(to: consumer) ? record(limit) : record("rate limit", "\(name): not for this client")
            }
            explainedLimits = end
            return .next
        case .preflight(let cors):
            let result = cors.pointee.respondToPreflight(parsed, request.fields, lines: lines)
            if result.isNext { return result }
            let origin = String(decoding: variables?.origin ?? .empty, as: UTF8.self)
            record("preflight", "\(origin) \(result.localResponse == .originRefused ? "is denied" : "is allowed")")
            return result
        case .authentication(let access):
            if let identity = assumed.identity { return authenticate(as: identity, access.pointee, subject) }
            guard assumed.assumesValidCredentials else { return refuseAnonymousClient(access.pointee, request, lines) }
            return authenticate(request, access.pointee, subject.route)
        case .responseSource(let source): return respond(from: source.pointee, subject, lines: lines)
        case .cacheLookup:
            let edits = RouteRequestHeadEdits(plan: plan, variables: variables, consumer: consumer, linesBuffer: buffer)
            cacheDecisions = CacheExplanation.decisions(for: request, headers, on: subject.route, edits)
            return .next
        // These steps concern only the state of a running node.
        case .cacheInvalidation, .connectionLimit: return .next
        }
    }

    private mutating func recordBodyLimit(_ limit: UInt64) {
        record("body size", "Content-Length exceeds the limit of \(limit) bytes")
    }

    private mutating func authenticate(as identity: AssumedIdentity, _ access: RouteAuthRules, _ subject: Subject)
        -> StepResult
    {
        let auth: [AuthMethod] = subject.route.behavior.auth
        let verdict: AssumedIdentity.Verdict
        do throws(AssumedIdentity.Misfit) {
            verdict = try identity.verdict(
                of: auth, configuration.authProviders.filter { auth.contains(.provider($0.name)) })
        } catch {
            doubt("authentication", error.reason)
            return .respond(with: .unauthenticated)
        }
        switch verdict {
        case .storedConsumer(let name):
            let groups: [String] = identity.groups ?? consumers.consumers.entries[name]?.groups ?? []
            recordAssumption(of: name, groups)
            return authorize(arena.copy(CompiledAPIConsumer(name, groups: groups, in: arena)), access, subject.request)
        case .asserted(let asserted):
            recordAssumption(of: asserted.name, asserted.groups)
            return authorize(arena.copy(CompiledAPIConsumer(asserted, in: arena)), access, subject.request)
        case .refused(let provider, let error, let response):
            record("authentication", "the token is not valid for \(provider): \(error)")
            return .respond(with: response)
        }
    }

    private mutating func recordAssumption(of name: String, _ groups: [String]) {
        let membership: String = groups.isEmpty ? "no group" : groups.joined(separator: ", ")
        record("authentication", "assuming valid credentials of \(name), who is in \(membership)")
    }

    /// A forward-auth server is assumed to respond with 401.
    private mutating func refuseAnonymousClient(
        _ access: RouteAuthRules, _ request: SyntheticRequest, _ lines: HeadWriter
    ) -> StepResult {
        record("authentication", "the request has no consumer, groups or claims")
        if access.signIn != nil, CompiledSignIn.isNavigation(request.head, request.bytes, request.fields) {
            return .respond(with: .redirected(302))
        }
        guard let page = access.signInPage(for: parsed) else { return .respond(with: .unauthenticated) }
        return .redirect(to: page, status: 302, variables, lines: lines)
    }

    /// Passwords and JWT signatures are assumed to be valid, because hashing a password is slow and the issuers' keys
    /// are available only to the workers.
    private mutating func authenticate(
        _ request: SyntheticRequest, _ access: RouteAuthRules, _ route: Route
    ) -> StepResult {
        let (head, source) = (request.head, request.bytes)
        let providers = configuration.authProviders.filter { route.behavior.auth.contains(.provider($0.name)) }
        let issuers = providers.compactMap { if case .jwt(let settings) = $0.kind { ($0.name, settings) } else { nil } }
        let bearer = RouteTokenRules.bearerToken(in: head, source, request.fields).flatMap {
            $0.text.contains(.period) ? $0 : nil
        }
        var lacksScope = false
        for ((name, settings), rules) in zip(issuers, access.tokens.providers) {
            guard let text = bearer?.text ?? rules.embeddedToken(in: head, source, request.fields),
                let token = JWT(text)
            else { continue }
            guard settings.accepts(type: token.type) else {
                record("authentication", "the token is not valid for \(name): its `typ` is not in tokenTypes")
                continue
            }
            do throws(JWTClaimError) {
                let identity = try settings.identity(of: token.claims, by: name, at: .now())
                if settings.forwardsToken {
                    forwardedToken = text
                } else if let bearer {
                    request.fields.drop(bearer.field)
                }
                record("authentication", "the token of \(identity.name), if its signature is valid")
                return authorize(arena.copy(CompiledAPIConsumer(identity, in: arena)), access, request)
            } catch {
                record("authentication", "the token is not valid for \(name): \(error)")
                lacksScope = lacksScope || error.isAboutScope
            }
        }
        var (consumer, credential) = (
            access.consumeAPIKey(of: head, source, request.fields, among: consumers.index)?.consumer, "the API key of"
        )
        if consumer == nil, access.acceptsPasswords {
            if let presented = BasicCredentials(in: head, source, request.fields, decodedInto: buffer) {
                consumer = consumers.index.consumer(named: presented.name)
                if consumer?.pointee.passwordHash.isEmpty != false { consumer = nil }
                credential = "if correct, the password of"
                if consumer != nil { request.fields.drop(presented.fieldIndex) }
            }
        }
        if consumer == nil, let forward = access.forwardAuth {
            record("authentication", "the forward-auth server decides; assuming that it allows the request")
            return admit(
                arena.copy(CompiledAPIConsumer(forward.pointee.placeholderIdentity, in: arena)), access, request)
        }
        if consumer == nil, let signIn = access.signIn?.pointee {
            let name = String(decoding: signIn.name, as: UTF8.self)
            let isSecure = headers.context.isHTTPS(parsed, request.fields)
            let session = signIn.sealedSession(
                skipping: 0, in: head, source, request.fields, isSecure: isSecure, using: buffer)
            if session?.isEmpty == false {
                record("authentication", "a session of \(name); assuming that it is valid and may use this route")
                let identity = AuthenticatedIdentity(name: name, groups: [], headerLines: "", expiresAt: 0)
                return admit(arena.copy(CompiledAPIConsumer(identity, in: arena)), access, request)
            }
            if CompiledSignIn.isNavigation(head, source, request.fields) {
                record("authentication", "there is no session, so the browser is sent to the issuer of \(name)")
                return .respond(with: .redirected(302))
            }
        }
        guard let consumer else {
            record("authentication", "there are no valid credentials")
            return .respond(with: lacksScope ? .consumerRefused : .unauthenticated)
        }
        let name = String(decoding: consumer.pointee.name, as: UTF8.self)
        record("authentication", "\(credential) \(name)")
        return authorize(consumer, access, request)
    }

    private mutating func authorize(
        _ consumer: UnsafePointer<CompiledAPIConsumer>, _ access: RouteAuthRules, _ request: SyntheticRequest
    ) -> StepResult {
        if access.authorizes(consumer) { return admit(consumer, access, request) }
        record("consumers", "\(String(decoding: consumer.pointee.name, as: UTF8.self)) may not use this route")
        return .respond(with: .consumerRefused)
    }

    private mutating func admit(
        _ consumer: UnsafePointer<CompiledAPIConsumer>, _ access: RouteAuthRules, _ request: SyntheticRequest
    ) -> StepResult {
        self.consumer = consumer
        variables?.consumer = consumer.pointee.name
        access.dropUnusedCredentials(
            of: request.head, request.bytes, request.fields, among: consumers.index, keeping: forwardedToken,
            using: buffer)
        return .next
    }

    private mutating func record(_ limit: RateLimit) {
        let rate = limit.rate.map { rate in
            rate.reset.map { "a \($0) quota of \(rate.requests) requests" }
                ?? "\(rate.requests) requests per \(durationText(rate.period)), burst \(rate.burst)"
        }
        let concurrent = limit.concurrent.map { "\($0) concurrent requests per node" }
        let settings = [rate, concurrent].compactMap { $0 }.joined(separator: ", ")
        record("rate limit", "\(limit.name): \(settings), by \(limit.keySource)\(limit.isDryRun ? " (dry run)" : "")")
    }

    private mutating func respond(from source: ResponseSource, _ subject: Subject, lines: HeadWriter) -> StepResult {
        switch source {
        case .fixed(let status, _): record("respond", "the gateway responds with \(status)")
        case .redirect(let status, let location):
            var output = HeadWriter(buffer)
            if let variables { location.writeURL(variables, to: &output) }
            record("redirect", "\(status) to \(String(decoding: output.bytes ?? .empty, as: UTF8.self))")
        case .files: break
        }
        return source.respond(variables, lines: lines) { files in
            let segments = files.skippedSegments(of: subject.plan)
            let upstream: Upstream? = subject.route.upstreams.first.flatMap { gateway.upstreams[$0] }
            let fastCGI: FastCGISettings? = upstream?.version == .fastcgi ? upstream?.fastCGI : nil
            let (decision, status) = files.explain(subject.request, after: segments, fastCGI: fastCGI) {
                protectedPath($0, segments)
            }
            record("files", decision)
            document.status = status
            return files.hasUpstream ? .next : .sendFile
        }
    }

    // MARK: - The way to a backend

    private mutating func explainForwarding(_ subject: Subject, usableBackends: (String) -> [String]) {
        let (request, route, plan) = (subject.request, subject.route, subject.plan.pointee)
        let upstream = plan.split.map { explainSplit($0.pointee, request, route) } ?? route.upstreams[0]
        if let mirror = route.behavior.mirror {
            record("mirror", "\(mirror.percent) % of the requests are copied to \(mirror.upstream)")
        }
        if let compression = plan.compression?.pointee {
            let coding = compression.coding(for: request.head, of: request.bytes, request.fields)
            let decision = coding.map { "\($0.rawValue), if the response is suitable" }
            record("compression", decision ?? "the client accepts none of the encodings")
        }
        for decision in cacheDecisions { record("cache", decision) }
        if plan.features.contains(.bufferedRequests) {
            if case .length(let count) = request.head.traits.framing, count > plan.maxBufferedBodyBytes {
                recordBodyLimit(plan.maxBufferedBodyBytes)
                return respond(with: .malformedRequest(.bodyTooLarge), on: subject.listener, subject.plan)
            }
            record("buffering", "a request body of up to \(plan.maxBufferedBodyBytes) bytes is read completely first")
        }
        if plan.features.contains(.bufferedResponses) {
            record("buffering", "the response is stored if the client is slower than the backend")
        }
        let backends = usableBackends(upstream)
        document.upstream = upstream
        document.head = head(request, subject.plan, backend: backends.first)
        document.recordBackends(backends, of: upstream, in: gateway)
    }

    /// Returns the upstream to which a split assigns the request.
    private mutating func explainSplit(_ split: WeightedSplit, _ request: SyntheticRequest, _ route: Route) -> String {
        let id = split.clientID(client, request.head, of: request.bytes, request.fields)
        let upstream = route.upstreams[Int(split.target(for: id ?? 0))]
        explanation.split = Explanation.Split(
            basis: route.splitCookie == nil ? .address : id == nil ? .chance : .cookie,
            upstreams: route.action.shares?.filter { $0.weight > 0 }.map(\.upstream) ?? [])
        let subject = route.splitCookie.map { "the cookie \($0)" } ?? "\(client)"
        record(
            "split",
            id == nil
                ? "\(subject) is missing, so the upstream is random; assuming \(upstream)"
                : "\(subject) is assigned to \(upstream)")
        return upstream
    }

    private static let minimumBufferSize: Int = 64 << 10

    /// Returns the lines of the request head that the backend would receive.
    private func head(_ request: SyntheticRequest, _ plan: UnsafePointer<RoutePlan>, backend: String?) -> [String]? {
        let route = RouteRequestHeadEdits(
            plan: plan, variables: variables, consumer: consumer, linesBuffer: buffer, forwardedToken: forwardedToken)
        var (context, trace) = (self.headers.context, self.headers.trace)
        context.backend = backend.flatMap { BackendAddress($0) }?.socketAddress
        // Generated IDs are left out, because they differ for each request.
        if case .generated = trace.context { trace.context = .none }
        var generatedID: String?
        if case .generated = trace.requestID { generatedID = configuration.tracing.requestIDField + ":" }
        let result = UnsafeMutableRawBufferPointer.allocate(byteCount: buffer.count, alignment: 1)
        defer { result.deallocate() }
        var headers = BackendRequestHeaders(request.head, of: request.bytes, context, trace, route, headBuffer: result)
        guard let head = headers.completeHead(request.fields) else { return nil }
        return String(decoding: head, as: UTF8.self).split(whereSeparator: \.isNewline).map(String.init)
            .filter { line in generatedID.map { !line.hasPrefix($0) } ?? true }
    }
}

extension StepResult {
    fileprivate var localResponse: LocalResponse? {
        switch self {
        case .respond(.invalidRequest(let error)): .malformedRequest(error)
        case .respond(.respondedLocally(let response)), .respondWithLines(let response, _): response
        case .respond, .next, .suspend, .sendFile: nil
        }
    }

    fileprivate var lines: [UInt8] {
        if case .respondWithLines(_, let lines) = self { Array(lines) } else { [] }
    }
}

extension ExplanationDocument {
    /// Explains how the gateway would handle `request`, without sending it.
    ///
    /// - Parameter usableBackends: Returns the addresses of the named upstream's backends that currently accept
    ///   requests.
    package init(
        of request: RequestToExplain, in configuration: GatewayConfiguration, consumers: APIConsumers = APIConsumers(),
        reusing directory: APIConsumerDirectory = .none, tlsServers: [String: TLSServerContext] = [:],
        hostsOfLostCertificates: [String: CertifiedHosts] = [:],
        usableBackends: (String) -> [String]
    ) throws(RequestToExplainError) {
        let gateway: ExplainedGateway = ExplainedGateway(
            configuration, consumers: APIConsumerDirectory(consumers, reusing: directory), tlsServers: tlsServers,
            hostsOfLostCertificates: hostsOfLostCertificates)
        self = try gateway.explain(request, usableBackends: usableBackends).document
    }

    /// Returns the function behind the admin API's explain operations.
    ///
    /// - Parameter directory: Returns the consumers that are compiled already.
    package static func explainer(
        tlsServers: [String: TLSServerContext] = [:], hostsOfLostCertificates: [String: CertifiedHosts] = [:],
        reusing directory: @escaping @Sendable () -> APIConsumerDirectory
    )
        -> @Sendable (RequestToExplain, GatewayConfiguration, APIConsumers, (String) -> [String])
        -> Result<ExplanationDocument, RequestToExplainError>
    {
        { request, configuration, consumers, usableBackends in
            Result { () throws(RequestToExplainError) in
                try ExplanationDocument(
                    of: request, in: configuration, consumers: consumers, reusing: directory(), tlsServers: tlsServers,
                    hostsOfLostCertificates: hostsOfLostCertificates,
                    usableBackends: usableBackends)
            }
        }
    }
}

extension GatewayConfiguration {
    fileprivate func signInEndpoint(of request: SyntheticRequest) -> String? {
        let path = String(decoding: request.head.normalizedPath(of: request.bytes, request.fields), as: UTF8.self)
        for provider in authProviders where provider.oidc != nil {
            if path == OIDCSettings.callbackPath(of: provider.name) { return "the callback of \(provider.name)" }
            if path == OIDCSettings.signInPath(of: provider.name) { return "the sign-in of \(provider.name)" }
            if path == OIDCSettings.signOutPath(of: provider.name) { return "the sign-out of \(provider.name)" }
        }
        return nil
    }
}
