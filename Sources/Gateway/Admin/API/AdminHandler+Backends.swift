import Configuration
import Model
import Posix
import State

/// Handles changes to individual backends. A request for an unknown upstream or backend gets a 404 that suggests a
/// similar name.
extension AdminHandler {
    /// The maximum number of attempts at an admin API edit of the configuration that keeps conflicting with concurrent
    /// changes from another node or from a file.
    private static let maxEditAttempts = 50

    func setMode(
        _ backend: BackendKey, _ mode: BackendAdminMode, author: String,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.setMode(backend, mode, author) { [services] result in
            switch result {
            case .success: respond(.json(BackendModeDocument(mode: mode)))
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

    /// Edits the source text of the active configuration. `expected` lists the revisions that the client allows to be
    /// active. If it is nil, the edit is retried after a revision conflict instead of failing.
    func edit(
        _ edit: ConfigurationEdit, expected: [ConfigurationRevision]?, author: String,
        attemptsLeft: Int = maxEditAttempts,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.readState(.linearizable) { [self] result in
            let state: ClusterState
            switch result {
            case .success(let value): state = value
            case .failure(let failure): return respond(Self.response(failure))
            }
            if let refusal = Self.conflictResponse(expected, in: state) { return respond(refusal) }
            let source: String
            do throws(ParsedAdminOperation.Rejection) {
                guard let edited = try edit.applied(to: state.configuration?.source ?? "{ upstreams: [] }") else {
                    return respond(.json(RevisionDocument(revision: state.revision.number)))
                }
                source = edited
            } catch {
                return respond(error.response)
            }
            let upload = ConfigurationUpload(
                source: source, name: "revision \(state.revision.next)", expectedRevision: state.revision,
                author: author)
            services.apply(upload) { result in
                if case .failure(.refused(.revisionConflict)) = result, expected == nil, attemptsLeft > 1 {
                    return self.edit(edit, expected: nil, author: author, attemptsLeft: attemptsLeft - 1, respond)
                }
                respond(Self.response(result) { .json(RevisionDocument($0)) })
            }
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
