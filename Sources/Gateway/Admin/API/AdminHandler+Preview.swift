extension AdminHandler {
    /// Serves a client with the role `preview`. Strangers may have written its files, so they are processed apart from
    /// the threads on which real changes depend.
    func servePreview(
        _ operation: ConfigurationOperation, for principal: AdminPrincipal, _ options: ReviewOptions,
        _ respond: @escaping Respond
    ) {
        // A linearizable read continues on the control thread, so it comes first, and the work uses the local state.
        let local: ConfigurationOperation = ConfigurationOperation(
            part: operation.part, action: operation.action, consistency: .stale)
        services.readState(options.isDryRun ? .stale : operation.consistency) { result in
            if case .failure(let failure) = result { return respond(Self.response(failure)) }
            let isQueued: Bool = services.queuePreview { serve(local, for: principal, options, respond) }
            if !isQueued { respond(Self.response(.unavailable("too many previews are waiting, try again"))) }
        }
    }
}
