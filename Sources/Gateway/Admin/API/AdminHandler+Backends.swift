import Configuration
import Model
import Posix
import State

/// Handles changes to individual backends. A request for an unknown upstream or backend gets a 404 that suggests a
/// similar name.
extension AdminHandler {

    func setMode(
        _ backend: BackendKey, _ mode: BackendAdminMode, author: String, _ options: ReviewOptions,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        var change = BackendModeChange(backend: backend, mode: mode, author: author, at: .now())
        // The reviews of parallel changes may each have counted on the other's backend.
        change.sparesLastBackend = !options.isConfirmed && mode != .enabled
        services.setMode(change) { [services] result in
            switch result {
            case .success: respond(.json(ChangedBackendModeDocument(mode: mode)))
            case .failure(.refused(.unknownUpstream(let name))):
                services.status(.stale) { status in
                    let known = (try? status.get())?.upstreams.map(\.name) ?? []
                    respond(.unknown(upstream: name, known: known))
                }
            case .failure(.refused(.unknownBackend(let backend))):
                services.status(.stale) { status in
                    let upstream = (try? status.get())?.upstreams.first { $0.name == backend.upstream }
                    respond(.unknown(backend, known: upstream?.backends.map(\.address) ?? []))
                }
            case .failure(let failure): respond(Self.response(failure))
            }
        }
    }

    func select(_ backend: BackendKey, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void) {
        services.status(.linearizable) { [services] result in
            let upstreams: [StatusDocument.Upstream]
            switch result {
            case .success(let status): upstreams = status.upstreams
            case .failure(let failure): return respond(Self.response(failure))
            }
            guard let upstream = upstreams.first(where: { $0.name == backend.upstream }) else {
                return respond(.unknown(upstream: backend.upstream, known: upstreams.map(\.name)))
            }
            guard upstream.algorithm == BalancingAlgorithm.failover.rawValue else {
                return respond(
                    .problem(
                        409, "upstream \(upstream.name) uses all of its backends",
                        hint: "set its algorithm to \"failover\", or drain the other backends"))
            }
            let (address, known) = (backend.address.description, upstream.backends.map(\.address))
            guard known.contains(address) else { return respond(.unknown(backend, known: known)) }
            // If no backend has a verdict, the upstream has no health check.
            let unchecked = upstream.backends.filter { $0.reason == HealthVerdict.unknown.reason }.map(\.address)
            if unchecked.contains(address), unchecked.count < known.count {
                return respond(
                    .problem(
                        409, "backend \(address) has not been checked yet",
                        hint: "try again when `gwnode backend list` shows it as healthy"))
            }
            services.selectBackend(.manual(backend, author: author, at: .now())) { result in
                respond(Self.response(result) { .json(SelectedBackendDocument(address: address)) })
            }
        }
    }

    /// Edits the source text of the file that defines the upstream or route. `expected` lists the revisions that the
    /// client allows to be active. If it is nil, the edit is retried after a revision conflict instead of failing.
    func edit(
        _ edit: ConfigurationEdit, expected: [ConfigurationRevision]?, author: String, _ options: ReviewOptions,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        change(expecting: expected, options, respond) { state throws(Rejection) in
            let sources = state.sources
            let name = sources[edit.owner] == nil ? PartName.main : edit.owner
            let source = sources[name] ?? "{ upstreams: [] }"
            let edited = try (name == PartName.main ? edit : edit.within(name)).applied(to: source)
            let file = ConfigurationFile(
                name: name, source: edited ?? source, displayName: "revision \(state.revision.next)")
            return PlannedChange(upload: ConfigurationUpload(files: [file], author: author), isEdit: true) { .json($0) }
        }
    }
}

extension AdminResponse {
    static func upstream(_ name: String, in status: StatusDocument) -> AdminResponse {
        guard let upstream = status.upstreams.first(where: { $0.name == name }) else {
            return .unknown(upstream: name, known: status.upstreams.map(\.name))
        }
        return .json(upstream)
    }

    static func unknown(upstream name: String, known: [String]) -> AdminResponse {
        .problem(404, "there is no upstream \(name)", hint: NameSuggestion.text(for: name, among: known))
    }

    static func unknown(_ backend: BackendKey, known: [String]) -> AdminResponse {
        .problem(
            404, "upstream \(backend.upstream) has no backend \(backend.address)",
            hint: NameSuggestion.text(for: backend.address.description, among: known))
    }
}
