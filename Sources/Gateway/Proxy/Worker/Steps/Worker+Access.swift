import Posix
import Synchronization
import TLS

/// Who asks, and whether the route is for them.
extension Worker where E: ~Copyable {
    private enum Finding {
        case consumer(UnsafePointer<KnownConsumer>)
        case nobody
        /// With a token that is not valid.
        case impostor
        /// Who decides knows them, and does not let them in.
        case refused
        /// The request waits.
        case waits
        case unverifiable
    }

    /// - Returns: the refusal, if there is one; nil also when the request waits.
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

    /// Sends browsers to where people sign in, if there is such a place. Programs would take its page for an answer.
    private mutating func signIn(
        _ access: AccessRules, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) -> ExchangeEvent? {
        let method = request.pointee.exchange.request.method
        guard let place = access.forward?.pointee.signIn, let facts = request.pointee.knownFacts,
            method == .get || method == .head, AnswerForm.accepted(inHead: bytes) == .html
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
    ) -> Finding {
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
        var failure = Finding.nobody
        if !access.issuers.isEmpty, let shown = access.token(in: head, bytes, fields) {
            if let known = knownTokens.find(shown.text, at: now), access.believes(known.epoch) {
                return use(known.token, request, field: shown.field)
            }
            // A consumer's key has no parts.
            if shown.text.contains(.period) {
                failure = verify(shown, access, request, &verdict)
                switch failure {
                // The token may be meant for somebody else, and another way is enough.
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
    ) -> Finding {
        fields.drop(field)
        request.pointee.token = token.retain()
        return .consumer(token._withUnsafeGuaranteedRef { $0.consumer })
    }

    /// A token that this worker does not know is verified here: that takes less than a handshake. Only if the issuer may have
    /// new keys the request waits for them, for one issuer after the other.
    /// - Parameter verdict: unknown afterwards, if it was an issuer's.
    @inline(never)
    private mutating func verify(
        _ shown: (field: Int, text: UnsafeRawBufferPointer), _ access: AccessRules,
        _ request: UnsafeMutablePointer<Request>, _ verdict: inout CredentialVerdict
    ) -> Finding {
        guard let token = SignedToken(shown.text) else { return .impostor }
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
        request.pointee.wait = Request.Wait()
        return .unverifiable
    }

    /// A password that was not right a moment ago is compared on another thread, for which the request waits.
    @inline(never)
    private mutating func checkPassword(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        _ consumers: ConsumerIndex, _ verdict: CredentialVerdict
    ) -> Finding {
        let half = linesBuffer.count / 2
        let room = UnsafeMutableRawBufferPointer(rebasing: linesBuffer[..<half])
        guard let shown = ShownPassword(in: head, bytes, fields, decodedInto: room) else { return .nobody }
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
            request.pointee.wait = Request.Wait()
            return .unverifiable
        }
    }
}
