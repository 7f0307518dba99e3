import Posix

/// Runs a request through the steps of its route, using the workers' own code, and records each decision for `gwnode
/// explain`.
struct RequestExplainer {
    private(set) var document = ExplanationDocument()
    private let configuration: GatewayConfiguration
    private let client: IPAddress
    private let consumers: ConsumerDirectory
    private let memory = MemoryArena()

    /// - Parameter usableBackends: Returns the addresses of the named upstream's backends that currently accept
    ///   requests.
    init(
        _ request: SyntheticRequest, from client: IPAddress, in configuration: GatewayConfiguration,
        _ consumers: ConsumerDirectory,
        usable: (String) -> [String]
    ) {
        self.configuration = configuration
        self.client = client
        self.consumers = consumers
        guard let listener = listener(for: request) else { return }
        let finder = RouteFinder(configuration.routes, rateLimits: configuration.rateLimits)
        guard let place = finder.find(request, listener: listener.name) else {
            note("route", "no route matches the request")
            document.status = 404
            return
        }
        let route = configuration.routes[place.route]
        document.route = route.label
        document.index = place.route
        note("route", "\(route.label): \(reason(route, path: route.paths[place.path]))")
        if let conflict = place.conflict {
            note("readings", conflict.description(among: configuration.routes))
            document.status = Int(LocalResponse.ambiguousRequest.status)
            return
        }
        take(request, route, path: route.paths[place.path], usable: usable)
    }

    private mutating func note(_ step: String, _ decision: String) {
        document.steps.append(ExplanationDocument.Step(step: step, decision: decision))
    }

    /// Returns the listener on the request's port, or else the first one for its scheme. Returns nil if there is none
    /// or it only redirects.
    private mutating func listener(for request: SyntheticRequest) -> Listener? {
        let (port, isSecure) = (request.port, request.isSecure)
        let ofKind = configuration.listeners.filter { ($0.tls != nil) == isSecure }
        guard let listener = ofKind.first(where: { $0.port == port }) ?? ofKind.first else {
            note("listener", "no listener for \(isSecure ? "https" : "http")")
            return nil
        }
        guard let target = listener.redirectTo else {
            note("listener", "\(listener.name), port \(listener.port)")
            return listener
        }
        note("listener", "\(listener.name), port \(listener.port): redirects all requests to \(target)")
        document.status = 308
        return nil
    }

    private func reason(_ route: Route, path: String) -> String {
        let host = route.hosts == [.any] ? (route.everyHost ? "every host" : "any host") : "matching host"
        let conditions = route.match == .all ? "" : ", and \(route.match) holds"
        return "\(host), \(route.pathType == .exact ? "exact path" : "longest prefix") \(path)\(conditions)"
    }

    private mutating func take(
        _ request: SyntheticRequest, _ route: Route, path: String, usable: (String) -> [String]
    ) {
        let clients = ClientRules(configuration.clients)
        let room = UnsafeMutableRawBufferPointer.allocate(byteCount: 2 * Self.room, alignment: 16)
        defer {
            clients.deallocate()
            room.deallocate()
        }
        let plan = RoutePlan(
            route, path: path,
            targets: RouteTargetMap.RouteTargets(upstreams: Array(0..<Int32(route.upstreams.count)), mirror: -1),
            clients: clients, runtime: RouteRuntime(workers: 1), limits: [:],
            providers: configuration.authProviders, issuers: [:], in: memory)
        let factsRoom = UnsafeMutableRawBufferPointer(rebasing: room[..<Self.room])
        let count = RequestVariables.write(
            request.head, of: request.bytes, request.fields, .none, segments: plan.segments, client: client,
            isSecure: request.isSecure, areTextsWanted: true, into: factsRoom)
        guard count != nil else { return document.status = 431 }
        var facts = RequestVariables(UnsafeRawBufferPointer(factsRoom))
        if let addresses = plan.addresses {
            let isServed = addresses.pointee.admit(client)
            note("addresses", "\(client) \(isServed ? "is allowed" : "is denied")")
            if !isServed { return document.status = 403 }
        }
        let limits = configuration.rateLimits.filter { route.behavior.rateLimits.contains($0.name) }
        for limit in limits where limit.subject == .address { note(limit) }
        if let cors = plan.cors, answersPreflight(request, cors.pointee) { return }
        var consumer: UnsafePointer<CompiledConsumer>?
        if let access = plan.access?.pointee {
            consumer = authenticate(request, access, route)
            guard let consumer else { return }
            facts.consumer = consumer.pointee.name
        }
        for limit in limits where limit.subject != .address { note(limit) }
        if let answer = plan.answer { return note(answer.pointee, facts) }
        let upstream = route.upstreams[plan.split.map { Int($0.pointee.target(for: client)) } ?? 0]
        if plan.split != nil { note("split", "\(client) is assigned to \(upstream)") }
        if let mirror = route.behavior.mirror {
            note("mirror", "\(mirror.percent) % of the requests are copied to \(mirror.upstream)")
        }
        if let compression = plan.compression?.pointee {
            let coding = compression.coding(for: request.head, of: request.bytes, request.fields)
            let decision = coding.map { "\($0.rawValue), if the response is suitable" }
            note("compression", decision ?? "the client accepts none of the encodings")
        }
        if plan.cache != nil {
            let method = request.head.traits.method
            note("cache", method == .get || method == .head ? "a fresh response is used" : "not used for this method")
        }
        let backends = usable(upstream)
        document.upstream = upstream
        document.backends = backends
        document.head = head(
            request, plan, facts, consumer, backend: backends.first,
            UnsafeMutableRawBufferPointer(rebasing: room[Self.room...]))
        noteBackends(backends, of: upstream)
    }

    /// Returns the request's consumer, or nil if the request is refused. Passwords and signatures are assumed to be
    /// valid, because hashing a password is slow and the issuers' keys are available only to the workers.
    private mutating func authenticate(
        _ request: SyntheticRequest, _ access: AccessRules, _ route: Route
    ) -> UnsafePointer<CompiledConsumer>? {
        let (head, source) = (request.head, request.bytes)
        if let shown = access.token(in: head, source, request.fields), let token = JWT(shown.text) {
            for provider in configuration.authProviders {
                guard case .token(let settings) = provider.kind, route.behavior.auth.contains(.provider(provider.name))
                else { continue }
                do throws(JWTClaimError) {
                    let identity = try settings.identity(of: token.claims, by: provider.name, at: .now())
                    request.fields.drop(shown.field)
                    note("authentication", "the token of \(identity.name), if its signature is valid")
                    return admit(memory.copy(CompiledConsumer(identity, in: memory)), access)
                } catch { note("authentication", "the token is not valid for \(provider.name): \(error)") }
            }
        }
        var (consumer, credential) = (
            access.consumer(of: head, source, request.fields, among: consumers.index), "the API key of"
        )
        if consumer == nil, access.takesPasswords {
            let room = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.room, alignment: 1)
            defer { room.deallocate() }
            if let shown = BasicCredentials(in: head, source, request.fields, decodedInto: room) {
                consumer = consumers.index.consumer(named: shown.name)
                if consumer?.pointee.password.isEmpty != false { consumer = nil }
                credential = "if correct, the password of"
                if consumer != nil { request.fields.drop(shown.field) }
            }
        }
        if consumer == nil, let forward = access.forward {
            note("authentication", "the forward-auth server decides; assuming that it allows the request")
            return memory.copy(CompiledConsumer(forward.pointee.unknownIdentity, in: memory))
        }
        guard let consumer else {
            note("authentication", "there are no valid credentials")
            document.status = 401
            return nil
        }
        let name = String(decoding: consumer.pointee.name, as: UTF8.self)
        note("authentication", "\(credential) \(name)")
        return admit(consumer, access)
    }

    private mutating func admit(
        _ consumer: UnsafePointer<CompiledConsumer>, _ access: AccessRules
    ) -> UnsafePointer<CompiledConsumer>? {
        if access.admit(consumer) { return consumer }
        let name = String(decoding: consumer.pointee.name, as: UTF8.self)
        note("consumers", "\(name) may not use this route")
        document.status = 403
        return nil
    }

    private mutating func note(_ limit: RateLimit) {
        let rate = limit.rate.map { "\($0.requests) requests per \(durationText($0.span)), burst \($0.burst)" }
        let concurrent = limit.concurrent.map { "\($0) concurrent requests per node" }
        let settings = [rate, concurrent].compactMap { $0 }.joined(separator: ", ")
        note("rate limit", "\(limit.name): \(settings), by \(limit.subject)\(limit.isDryRun ? " (dry run)" : "")")
    }

    private mutating func answersPreflight(_ request: SyntheticRequest, _ cors: CORSRules) -> Bool {
        let (head, source) = (request.head, request.bytes)
        guard CORSRequestFields.announcedMethod(head, of: source, request.fields) != nil else { return false }
        let origin = UnsafeRawBufferPointer(
            rebasing: source[CORSRequestFields.find(head, of: source, request.fields).range])
        let isAllowed = cors.allow(origin)
        note("preflight", "\(String(decoding: origin, as: UTF8.self)) \(isAllowed ? "is allowed" : "is denied")")
        document.status = isAllowed ? 204 : 403
        return true
    }

    private mutating func note(_ answer: RouteLocalResponse, _ facts: RequestVariables) {
        switch answer {
        case .given(let status, _):
            note("respond", "the gateway responds with \(status)")
            document.status = Int(status)
        case .redirect(let status, let place):
            let address = Self.text { place.writeAddress(facts, to: &$0) }
            note("redirect", "\(status) to \(address)")
            document.status = Int(status)
        }
    }

    private mutating func noteBackends(_ backends: [String], of name: String) {
        let algorithm = configuration.upstreams.first { $0.name == name }?.algorithm.rawValue ?? ""
        switch backends.count {
        case 0: note("backend", "no backend of \(name) is available")
        case 1: note("backend", "\(backends[0]) of \(name)")
        case _: note("backend", "one of \(backends.joined(separator: ", ")) of \(name), by \(algorithm)")
        }
    }


    private static let room = 64 << 10

    private static func text(_ write: (inout HeadWriter) -> Void) -> String {
        let room = UnsafeMutableRawBufferPointer.allocate(byteCount: room, alignment: 1)
        defer { room.deallocate() }
        var output = HeadWriter(room)
        write(&output)
        return String(decoding: room[..<(output.count ?? 0)], as: UTF8.self)
    }

    /// Returns the lines of the request head that the backend would receive.
    private func head(
        _ request: SyntheticRequest, _ plan: RoutePlan, _ facts: RequestVariables,
        _ consumer: UnsafePointer<CompiledConsumer>?, backend: String?,
        _ room: UnsafeMutableRawBufferPointer
    ) -> [String]? {
        guard let backend = backend.flatMap({ SocketAddress($0) }) else { return nil }
        let route = RouteEdits(plan: memory.copy(plan), facts: facts, consumer: consumer, linesBuffer: room)
        let context = ForwardingContext(client: client, scheme: request.isSecure ? .https : .http, backend: backend)
        let result = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.room, alignment: 1)
        defer { result.deallocate() }
        var headers = BackendHeaders(request.head, of: request.bytes, context, .none, route, headBuffer: result)
        guard let head = headers.wholeHead(request.fields) else { return nil }
        return String(decoding: head, as: UTF8.self).split(whereSeparator: \.isNewline).map(String.init)
    }
}

extension ExplanationDocument {
    /// - Parameter usableBackends: Returns the addresses of the named upstream's backends that currently accept
    ///   requests.
    package init(
        of request: RequestToExplain, in configuration: GatewayConfiguration, consumers: Consumers = Consumers(),
        usable: (String) -> [String]
    ) throws(SyntheticRequest.ParseError) {
        let sample = try SyntheticRequest(method: request.method, address: request.url, headers: request.headers)
        self =
            RequestExplainer(sample, from: request.client, in: configuration, ConsumerDirectory(consumers), usable: usable)
            .document
    }
}
