import Posix
import Synchronization
import TLS

/// The authentication step: identifies the consumer and checks that the route admits it.
extension Worker where E: ~Copyable {
    private enum AuthenticationResult {
        case consumer(UnsafePointer<CompiledConsumer>)
        case nobody
        case impostor
        /// The forward-auth server denied the request with a 403.
        case refused
        case waits
        case unverifiable
    }

    /// Authenticates the request and checks its consumer against the route's access rules.
    ///
    /// - Returns: The rejection, or nil if the request is admitted or suspended.
    @inline(never)
    mutating func authenticate(
        _ access: AccessRules, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) -> ExchangeEvent? {
        switch find(access, head, request, bytes) {
        case .consumer(let consumer):
            request.pointee.consumer = consumer
            if let entry = request.pointee.logEntry { accessLog.note(consumer.pointee.name, in: entry) }
            return access.admit(consumer) ? nil : .answered(.consumerRefused)
        case .nobody: return signIn(access, request, bytes) ?? refuse(request, access.challenge)
        case .refused: return .answered(.consumerRefused)
        case .impostor: return refuse(request, access.tokenChallenge)
        case .waits: return nil
        case .unverifiable: return .answered(.unverifiable)
        }
    }

    /// Redirects a browser to the sign-in page, if the route has one. Other clients are not redirected, because they
    /// would mistake that page for the real response.
    private mutating func signIn(
        _ access: AccessRules, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) -> ExchangeEvent? {
        let method = request.pointee.exchange.request.method
        guard let place = access.forward?.pointee.signIn, let facts = request.pointee.knownFacts,
            method == .get || method == .head, LocalResponseFormat.accepted(inHead: bytes) == .html
        else { return nil }
        var output = answerLines
        output.write("Location: ")
        place.writeAddress(facts, to: &output)
        output.write("\r\n")
        return keep(output, request, for: .redirected(302))
    }

    private mutating func refuse(
        _ request: UnsafeMutablePointer<Request>, _ challenge: UnsafeRawBufferPointer
    ) -> ExchangeEvent {
        var output = answerLines
        output.write(challenge)
        return keep(output, request, for: .unauthenticated)
    }

    private mutating func find(
        _ access: AccessRules, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) -> AuthenticationResult {
        guard let table = request.pointee.table else { return .nobody }
        if let token = request.pointee.token { return .consumer(token._withUnsafeGuaranteedRef { $0.consumer }) }
        switch request.pointee.forwardVerdict {
        case .unknown: break
        case .unauthenticated: return .nobody
        case .forbidden: return .refused
        case .unverifiable: return .unverifiable
        }
        var verdict = request.pointee.credentialVerdict
        request.pointee.credentialVerdict = .unknown
        var failure = AuthenticationResult.nobody
        if !access.issuers.isEmpty, let shown = access.token(in: head, bytes, fields) {
            if let known = knownTokens.find(shown.text, at: now), access.believes(known.epoch) {
                return use(known.token, request, field: shown.field)
            }
            // A JWT contains periods, and a consumer's API key never does.
            if shown.text.contains(.period) {
                failure = verify(shown, access, request, &verdict)
                switch failure {
                // The token may be meant for another service. Try the other methods, since one success is enough.
                case .impostor, .unverifiable: break
                case .consumer, .nobody, .refused, .waits: return failure
                }
            }
        }
        if let consumer = access.consumer(of: head, bytes, fields, among: table.pointee.consumers) {
            return .consumer(consumer)
        }
        if access.takesPasswords {
            let finding = checkPassword(head, request, bytes, table.pointee.consumers, verdict)
            guard case .nobody = finding else { return finding }
        }
        guard let forward = access.forward else { return failure }
        return ask(forward.pointee, access, head, request, bytes) ? .waits : .unverifiable
    }

    private func use(
        _ token: Unmanaged<VerifiedToken>, _ request: UnsafeMutablePointer<Request>, field: Int
    ) -> AuthenticationResult {
        fields.drop(field)
        request.pointee.token = token.retain()
        return .consumer(token._withUnsafeGuaranteedRef { $0.consumer })
    }

    /// Verifies a JWT that is not in this worker's token cache. This runs inline, as it costs less than a TLS
    /// handshake. The request is suspended only if an issuer may have new keys, for one issuer at a time.
    ///
    /// - Parameter verdict: The result for which the request was suspended. It is reset to `unknown` if it came from a
    ///   key refresh.
    @inline(never)
    private mutating func verify(
        _ shown: (field: Int, text: UnsafeRawBufferPointer), _ access: AccessRules,
        _ request: UnsafeMutablePointer<Request>, _ verdict: inout CredentialVerdict
    ) -> AuthenticationResult {
        guard let token = JWT(shown.text) else { return .impostor }
        let time = WallTime.now()
        if let asked = request.pointee.askedIssuer.take(), verdict != .unknown {
            request.pointee.issuersPassed = asked + 1
            if verdict == .unverifiable { request.pointee.hasIssuerFailed = true }
            verdict = .unknown
        }
        var ignorant: Int?
        for (place, reference) in access.issuers.enumerated() {
            let issuer = reference.takeUnretainedValue()
            let epoch = issuer.epoch.pointee.load(ordering: .acquiring)
            switch issuer.verdict(on: token, at: time) {
            case .valid(let identity):
                let verified = Unmanaged.passRetained(VerifiedToken(shown.text, identity))
                defer { verified.release() }
                let left = identity.end + issuer.settings.leeway.seconds - Double(time.millisecondsSince1970) / 1000
                knownTokens.insert(
                    verified, epoch: epoch, until: now + .milliseconds(UInt64(max(0, min(left, 300)) * 1000)))
                return use(verified, request, field: shown.field)
            case .unknownKey: if ignorant == nil, place >= Int(request.pointee.issuersPassed) { ignorant = place }
            case .invalid: break
            }
        }
        guard let ignorant else { return request.pointee.hasIssuerFailed ? .unverifiable : .impostor }
        if tokenKeys.want(access.issuers[ignorant].takeUnretainedValue(), for: beginPause(request)) {
            request.pointee.askedIssuer = UInt8(ignorant)
            return .waits
        }
        request.pointee.wait = Request.WaitState()
        return .unverifiable
    }

    /// Checks Basic credentials. Unless the password was verified recently, it is hashed on another thread while the
    /// request is suspended.
    @inline(never)
    private mutating func checkPassword(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ consumers: ConsumerIndex, _ verdict: CredentialVerdict
    ) -> AuthenticationResult {
        let half = linesBuffer.count / 2
        let room = UnsafeMutableRawBufferPointer(rebasing: linesBuffer[..<half])
        guard let shown = BasicCredentials(in: head, bytes, fields, decodedInto: room) else { return .nobody }
        let consumer = consumers.consumer(named: shown.name)
        let hash = consumer?.pointee.passwordDigest ?? SecretDigest(of: UnsafeRawBufferPointer.empty)
        let digest = knownPasswords.digest(
            of: shown.password, for: hash, in: UnsafeMutableRawBufferPointer(rebasing: linesBuffer[half...]))
        switch verdict {
        case .unknown where knownPasswords.contains(digest, at: now), .right:
            guard let consumer else { return .nobody }
            fields.drop(shown.field)
            return .consumer(consumer)
        case .wrong: return .nobody
        case .unverifiable: return .unverifiable
        case .unknown:
            let text = consumer.map { String(decoding: $0.pointee.password, as: UTF8.self) } ?? ""
            let check = PasswordCheck(
                digest: digest, password: Array(shown.password), hash: text.isEmpty ? nil : PasswordHash(text: text),
                client: request.pointee.address)
            if passwords.ask(check, for: beginPause(request)) { return .waits }
            request.pointee.wait = Request.WaitState()
            return .unverifiable
        }
    }
}
