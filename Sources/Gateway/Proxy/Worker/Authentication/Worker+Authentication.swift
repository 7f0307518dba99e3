import HTTP
import Model
import Posix
import Synchronization

/// The authentication step: identifies the consumer and checks that the route admits it.
extension Worker where E: ~Copyable {
    @inline(never)
    mutating func authenticate(
        _ access: UnsafePointer<RouteAuthRules>, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        // A resumed request has either waited for an issuer, or passed authentication before a later step suspended it.
        if let response = request.pointee.steps.authentication.signInResponse { return .respond(with: response) }
        if request.pointee.steps.authentication.consumer != nil { return .next }
        let isTooLate: Bool = drain.endedAdmission(before: clients[request.pointee.client].pointee.lastRequestAt)
        if isTooLate || handle.refusesCredentials.load(ordering: .relaxed) {
            let note: StaticString = "a bad disk or a reload keeps this process from learning of revocations"
            request.pointee.history.note = note.buffer
            return .respond(with: .authUnavailable)
        }
        let context = AuthenticationContext(
            parsed: parsed, access: access, consumers: (request.pointee.table ?? tables.current).pointee.consumers,
            clientAddress: request.pointee.clientAddress,
            usesSecureCookies: access.pointee.signIn != nil && forwarded(parsed, request).isHTTPS(parsed, fields),
            now: now,
            suspension: makeSuspension(of: request),
            scratch: scratch.lines)
        if let signIn = access.pointee.signIn,
            let action = signIn.pointee.action(at: parsed.head.normalizedPath(of: parsed.bytes, fields))
        {
            return runSignIn(signIn, action, context, request)
        }
        switch identifyConsumer(context, request) {
        case .consumer(let consumer):
            request.pointee.steps.authentication.consumer = consumer
            recorder.noteConsumer(consumer.pointee.name, of: request)
            guard access.pointee.authorizes(consumer) else {
                guard let signIn = access.pointee.signIn, request.pointee.steps.authentication.session != nil,
                    CompiledSignIn.isNavigation(parsed.head, parsed.bytes, fields)
                else { return .respond(with: .consumerRefused) }
                return runSignIn(signIn, .refuse, context, request)
            }
            access.pointee.dropUnusedCredentials(
                of: parsed.head, parsed.bytes, fields, among: context.consumers,
                keeping: request.pointee.steps.authentication.forwardedToken, using: scratch.lines)
            // Claims can add more to the backend's head than the buffer has to spare.
            let addedBytes = consumer.pointee.identityLines.count
            if addedBytes > 1024 { scratch.growHead(for: parsed.head.byteCount + addedBytes) }
            return .next
        case .pending: return .suspend(context.suspension)
        case .rejected(let failure), .declined(let failure): return reject(because: failure, context, request)
        }
    }

    /// Runs the authenticators in order, until one of them decides. A new kind of auth provider adds its line here.
    /// `RequestRoutingExplainer` describes the same order for `gwnode explain`.
    private mutating func identifyConsumer(
        _ context: AuthenticationContext, _ request: UnsafeMutablePointer<Request>
    ) -> AuthenticationResult {
        request.pointee.steps.authentication.forwardAuthResult
            .or(authenticators.jwt.authenticate(context, &request.pointee.steps.authentication, fields))
            .or(APIKeyAuthenticator.authenticate(context, &request.pointee.steps.authentication, fields))
            .or(authenticators.password.authenticate(context, &request.pointee.steps.authentication, fields))
            .or(authenticators.session.authenticate(context, &request.pointee.steps.authentication, fields))
            .or(startForwardAuth(context, request))
    }

    private mutating func reject(
        because failure: AuthenticationResult.Failure, _ context: AuthenticationContext,
        _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        switch failure {
        case .noCredentials, .invalidToken:
            request.pointee.history.note = context.note(on: failure, fields).buffer
            if let signIn = context.access.pointee.signIn,
                CompiledSignIn.isNavigation(context.parsed.head, context.parsed.bytes, fields)
            {
                return runSignIn(signIn, .start, context, request)
            }
            if case .invalidToken = failure { return sendChallenge(context.access.pointee.invalidTokenChallenge) }
            if let page = context.access.pointee.signInPage(for: context.parsed) {
                return .redirect(to: page, status: 302, request.pointee.variables, lines: scratch.responseLines)
            }
            return sendChallenge(context.access.pointee.challenge)
        case .insufficientScope(let provider):
            addResponseLines(context.access.pointee.tokens.providers[Int(provider)].scopeChallenge, to: request)
            return .respond(with: .consumerRefused)
        case .decided(let response): return .respond(with: response)
        case .unverifiable: return .respond(with: .authUnavailable)
        }
    }

    /// Adds header lines to whatever response the client gets.
    mutating func addResponseLines(_ lines: UnsafeRawBufferPointer, to request: UnsafeMutablePointer<Request>) {
        if lines.isEmpty { return }
        if request.pointee.steps.authentication.responseLines.base == nil {
            request.pointee.steps.authentication.responseLines = buffers.acquire(copying: lines)
        } else {
            buffers.append(lines, to: &request.pointee.steps.authentication.responseLines)
        }
    }

    private func sendChallenge(_ challenge: UnsafeRawBufferPointer) -> StepResult {
        var output = scratch.responseLines
        output.write(challenge)
        return .respond(with: .unauthenticated, adding: output)
    }
}
