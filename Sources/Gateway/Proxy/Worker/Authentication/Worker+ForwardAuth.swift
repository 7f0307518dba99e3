import HTTP
import Model
import Posix

/// Forward authentication: a subrequest to an external server decides whether a request is admitted. The request is
/// suspended meanwhile.
extension Worker where E: ~Copyable {
    mutating func startForwardAuth(_ context: AuthenticationContext, _ request: UnsafeMutablePointer<Request>)
        -> AuthenticationResult
    {
        guard let forward = context.access.pointee.forwardAuth?.pointee else { return .notApplicable }
        guard let table = request.pointee.table, let variables = request.pointee.variables, forward.target >= 0 else {
            return .rejected(.unverifiable)
        }
        // The forward-auth server's address is only needed as the Host of the subrequest if the client's request names
        // no host.
        let server = table.pointee.targets[Int(forward.target)].backends.first?.address.socketAddress
        let count = forward.writeSubrequest(
            context.parsed.head, of: context.parsed.bytes, fields, variables, context.access.pointee.identityFields,
            backend: server, into: scratch.head)
        guard let count,
            startSubrequest(
                .forwardAuth(context.suspension), UnsafeRawBufferPointer(rebasing: scratch.head[..<count]),
                to: .upstream(forward.target, of: table), timeout: CompiledForwardAuth.timeout, for: request)
        else { return .rejected(.unverifiable) }
        return .pending
    }

    /// Turns the forward-auth server's response head into a verdict for the suspended client request.
    mutating func handleForwardAuthResponse(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, for parent: SuspendedRequestHandle
    ) {
        guard let forward = request(waitingAs: parent)?.pointee.plan?.pointee.access?.pointee.forwardAuth else {
            return
        }
        switch head.traits.status {
        case 200..<300:
            let token = forward.pointee.identity(in: head, source, fields).map { VerifiedToken(.empty, $0) }
            subrequests.schedule(.resume(parent, token == nil ? .unverifiable : .unknown, token))
        case 300..<400, 401: subrequests.schedule(.resume(parent, .unauthenticated, nil))
        case 403: subrequests.schedule(.resume(parent, .forbidden, nil))
        case _: subrequests.schedule(.resume(parent, .unverifiable, nil))
        }
    }

    /// Resumes a suspended request with the forward-auth server's verdict.
    ///
    /// - Parameter token: The identity that the server has asserted, if it admits the request.
    mutating func resumeAfterForwardAuth(
        _ parent: SuspendedRequestHandle, _ verdict: ForwardAuthVerdict, _ token: VerifiedToken?
    ) {
        guard let request = request(waitingAs: parent) else { return }
        request.pointee.steps.authentication.token = token.map { .passRetained($0) }
        resume(parent, .forwardAuth(verdict))
    }

    /// Returns the forward-auth server's decision on a resumed request, or `notApplicable` if the server has not been
    /// queried yet.
    func forwardAuthResult(of request: UnsafeMutablePointer<Request>) -> AuthenticationResult {
        if let token = request.pointee.steps.authentication.token {
            return .consumer(token._withUnsafeGuaranteedRef { $0.consumer })
        }
        return switch request.pointee.steps.authentication.forwardAuthVerdict {
        case .unknown: .notApplicable
        case .unauthenticated: .rejected(.noCredentials)
        case .forbidden: .rejected(.forbidden)
        case .unverifiable: .rejected(.unverifiable)
        }
    }
}
