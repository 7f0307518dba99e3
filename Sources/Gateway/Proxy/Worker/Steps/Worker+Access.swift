import HTTP
import Model
import Posix
import Synchronization
import TLS

/// The authentication step: identifies the consumer and checks that the route admits it.
extension Worker where E: ~Copyable {
    private enum AuthenticationResult {
        case consumer(UnsafePointer<CompiledConsumer>)
        case anonymous
        case invalidToken
        /// The forward-auth server denied the request with a 403.
        case forbidden
        case suspended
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
        switch identifyConsumer(access, head, request, bytes) {
        case .consumer(let consumer):
            request.pointee.consumer = consumer
            if let entry = request.pointee.logEntry { accessLog.recordConsumer(consumer.pointee.name, in: entry) }
            return access.authorizes(consumer) ? nil : .respondedLocally(.consumerRefused)
        case .anonymous: return redirectToSignIn(access, request, bytes) ?? sendChallenge(request, access.challenge)
        case .forbidden: return .respondedLocally(.consumerRefused)
        case .invalidToken: return sendChallenge(request, access.invalidTokenChallenge)
        case .suspended: return nil
        case .unverifiable: return .respondedLocally(.authUnavailable)
        }
    }

    /// Redirects a browser to the sign-in page, if the route has one. Other clients are not redirected, because they
    /// would mistake that page for the real response.
    private mutating func redirectToSignIn(
        _ access: AccessRules, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) -> ExchangeEvent? {
        let method = request.pointee.exchange.request.method
        guard let signInURL = access.forwardAuth?.pointee.signInURL, let variables = request.pointee.variables,
            method == .get || method == .head, LocalResponseFormat.negotiate(inHead: bytes) == .html
        else { return nil }
        var output = localResponseFields
        output.write("Location: ")
        signInURL.writeRedirectURL(variables, to: &output)
        output.write("\r\n")
        return prepareLocalResponse(output, request, for: .redirected(302))
    }

    private mutating func sendChallenge(
        _ request: UnsafeMutablePointer<Request>, _ challenge: UnsafeRawBufferPointer
    ) -> ExchangeEvent {
        var output = localResponseFields
        output.write(challenge)
        return prepareLocalResponse(output, request, for: .unauthenticated)
    }

    private mutating func identifyConsumer(
        _ access: AccessRules, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) -> AuthenticationResult {
        guard let table = request.pointee.table else { return .anonymous }
        if let token = request.pointee.token { return .consumer(token._withUnsafeGuaranteedRef { $0.consumer }) }
        switch request.pointee.forwardAuthVerdict {
        case .unknown: break
        case .unauthenticated: return .anonymous
        case .forbidden: return .forbidden
        case .unverifiable: return .unverifiable
        }
        var verdict = request.pointee.credentialVerdict
        request.pointee.credentialVerdict = .unknown
        var failure = AuthenticationResult.anonymous
        if !access.issuers.isEmpty, let presented = access.bearerToken(in: head, bytes, fields) {
            if let known = knownTokens.find(presented.text, at: now), access.isCurrentEpoch(known.epoch) {
                return acceptToken(known.token, request, field: presented.field)
            }
            // A JWT contains periods, and a consumer's API key never does.
            if presented.text.contains(.period) {
                failure = verifyToken(presented, access, request, &verdict)
                switch failure {
                // The token may be meant for another service. Try the other methods, since one success is enough.
                case .invalidToken, .unverifiable: break
                case .consumer, .anonymous, .forbidden, .suspended: return failure
                }
            }
        }
        if let consumer = access.consumer(of: head, bytes, fields, among: table.pointee.consumers) {
            return .consumer(consumer)
        }
        if access.acceptsPasswords {
            let result = checkPassword(head, request, bytes, table.pointee.consumers, verdict)
            guard case .anonymous = result else { return result }
        }
        guard let forward = access.forwardAuth else { return failure }
        return startForwardAuth(forward.pointee, access, head, request, bytes) ? .suspended : .unverifiable
    }

    private func acceptToken(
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
    private mutating func verifyToken(
        _ presented: (field: Int, text: UnsafeRawBufferPointer), _ access: AccessRules,
        _ request: UnsafeMutablePointer<Request>, _ verdict: inout CredentialVerdict
    ) -> AuthenticationResult {
        guard let token = JWT(presented.text) else { return .invalidToken }
        let time = WallTime.now()
        if let pendingIndex = request.pointee.pendingIssuer.take(), verdict != .unknown {
            request.pointee.issuersChecked = pendingIndex + 1
            if verdict == .unverifiable { request.pointee.hasIssuerFailed = true }
            verdict = .unknown
        }
        var issuerToRefresh: Int?
        for (issuerIndex, reference) in access.issuers.enumerated() {
            let issuer = reference.takeUnretainedValue()
            let epoch = issuer.epoch.pointee.load(ordering: .acquiring)
            switch issuer.verdict(on: token, at: time) {
            case .valid(let identity):
                let verified = Unmanaged.passRetained(VerifiedToken(presented.text, identity))
                defer { verified.release() }
                let secondsLeft =
                    identity.expiresAt + issuer.settings.leeway.seconds - Double(time.millisecondsSince1970) / 1000
                knownTokens.insert(
                    verified, epoch: epoch, until: now + .milliseconds(UInt64(max(0, min(secondsLeft, 300)) * 1000)))
                return acceptToken(verified, request, field: presented.field)
            case .unknownKey:
                if issuerToRefresh == nil, issuerIndex >= Int(request.pointee.issuersChecked) {
                    issuerToRefresh = issuerIndex
                }
            case .invalid: break
            }
        }
        guard let issuerToRefresh else { return request.pointee.hasIssuerFailed ? .unverifiable : .invalidToken }
        if tokenKeys.requestKeys(access.issuers[issuerToRefresh].takeUnretainedValue(), for: suspend(request)) {
            request.pointee.pendingIssuer = UInt8(issuerToRefresh)
            return .suspended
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
        let decodeBuffer = UnsafeMutableRawBufferPointer(rebasing: linesBuffer[..<half])
        guard let presented = BasicCredentials(in: head, bytes, fields, decodedInto: decodeBuffer) else {
            return .anonymous
        }
        let consumer = consumers.consumer(named: presented.name)
        let hash = consumer?.pointee.passwordDigest ?? SecretDigest(of: UnsafeRawBufferPointer.empty)
        let digest = knownPasswords.digest(
            of: presented.password, for: hash, in: UnsafeMutableRawBufferPointer(rebasing: linesBuffer[half...]))
        switch verdict {
        case .unknown where knownPasswords.contains(digest, at: now), .valid:
            guard let consumer else { return .anonymous }
            fields.drop(presented.fieldIndex)
            return .consumer(consumer)
        case .invalid: return .anonymous
        case .unverifiable: return .unverifiable
        case .unknown:
            let text = consumer.map { String(decoding: $0.pointee.passwordHash, as: UTF8.self) } ?? ""
            let check = PasswordCheck(
                digest: digest, password: Array(presented.password),
                hash: text.isEmpty ? nil : PasswordHash(text: text),
                client: request.pointee.clientAddress)
            if passwords.submit(check, for: suspend(request)) { return .suspended }
            request.pointee.wait = Request.WaitState()
            return .unverifiable
        }
    }
}
