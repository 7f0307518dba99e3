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
        let servers = table.pointee.targets[Int(forward.target)].backends
        let (server, timeout) = (
            servers.first?.address.socketAddress, CompiledForwardAuth.timeout(servers: servers.count)
        )
        // The subrequest states the request's target three times.
        let targetBytes = variables.path.count + variables.query.count
        if targetBytes > 1024 { scratch.growHead(for: context.parsed.head.byteCount + 2 * targetBytes) }
        let headers = forwarded(context.parsed, request).uneditedHeaders(context.parsed, scratch)
        guard let count = forward.writeSubrequest(headers, fields, variables, backend: server, into: scratch.head),
            startSubrequest(
                .forwardAuth(context.suspension), UnsafeRawBufferPointer(rebasing: scratch.head[..<count]),
                to: .upstream(forward.target, of: table), timeout: timeout, for: request)
        else { return .rejected(.unverifiable) }
        return .pending
    }

    /// Turns the forward-auth server's response head into a verdict for the suspended client request.
    mutating func handleForwardAuthResponse(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, for parent: SuspendedRequestHandle
    ) {
        guard let request = request(waitingAs: parent), let access = request.pointee.plan?.pointee.access,
            let forward = access.pointee.forwardAuth
        else { return }
        let method = request.pointee.exchange.request.method
        let client: CompiledForwardAuth.Client =
            request.pointee.errorFormat != .html ? .program : method == .get || method == .head ? .page : .form
        var lines = HeadWriter(
            UnsafeMutableRawBufferPointer(rebasing: scratch.lines[..<CompiledForwardAuth.maxClientBytes]))
        let verdict = forward.pointee.verdict(of: head, source, fields, for: client, writingClientLinesTo: &lines)
        if case .decided(.unauthenticated) = verdict { lines.write(access.pointee.additionalChallenge) }
        guard let written = lines.bytes else { return subrequests.schedule(.resume(parent, .unverifiable, nil)) }
        addResponseLines(written, to: request)
        guard case .unknown = verdict else { return subrequests.schedule(.resume(parent, verdict, nil)) }
        let token = forward.pointee.identity(in: head, source, fields).map { VerifiedToken(.empty, $0) }
        subrequests.schedule(.resume(parent, token == nil ? .unverifiable : .unknown, token))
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
}
