import Configuration
import Model
import Posix
import State

extension AdminHandler {
    typealias Rejection = ParsedAdminOperation.Rejection

    func serve(
        _ operation: ConfigurationOperation, for principal: AdminPrincipal, _ options: ReviewOptions,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let consistency = operation.consistency
        let part = operation.part
        if let own = principal.grant.parts, part == PartName.main || !own.contains(where: { $0 == part }) {
            let hint = "add --part NAME to the command, or ?part=NAME to the request"
            return respond(.problem(403, "this token is only for part \(own.joined(separator: ", "))", hint: hint))
        }
        switch operation.action {
        case .read(let revision, let asJSON):
            withState(consistency, respond) { state throws(Rejection) in
                try Self.text(of: part ?? PartName.main, at: revision, asJSON: asJSON, in: state)
            }
        case .history:
            withState(consistency, respond) { state throws(Rejection) in
                let history = ConfigurationHistory(state, of: part)
                if part != nil { try history.checkExistence() }
                return .json(HistoryDocument(history, namesFiles: !state.parts.versions.isEmpty && part == nil))
            }
        case .diff(let from, let to):
            withState(consistency, respond) { state throws(Rejection) in
                try Self.diff(of: ConfigurationHistory(state, of: part), from: from, to: to ?? state.revision)
            }
        case .listParts: withState(consistency, respond) { .json(PartsDocument($0, only: part)) }
        case .listRoutes: listRoutes(of: part, consistency, respond)
        case .explain(let request, let files):
            explain(request, with: files, in: part, for: principal, consistency, respond)
        case .apply(let upload, let expected): apply(upload.made(by: principal), expected: expected, options, respond)
        case .rollBack(let revision, let expected):
            rollBack(part, to: revision, expected: expected, by: principal, options, respond)
        }
    }

    func withState(
        _ consistency: AdminServices.Consistency, _ respond: @escaping @Sendable (AdminResponse) -> Void,
        _ makeResponse: @escaping @Sendable (ClusterState) throws(Rejection) -> AdminResponse
    ) {
        services.readState(consistency) { result in
            respond(
                Self.response(result) { state in
                    do throws(Rejection) { return try makeResponse(state) } catch { return error.response }
                })
        }
    }

    private static func text(
        of file: String, at revision: ConfigurationRevision?, asJSON: Bool, in state: ClusterState
    ) throws(Rejection) -> AdminResponse {
        let (history, revision) = (ConfigurationHistory(state, of: file), revision ?? state.revision)
        guard let source = try history.sources(at: revision)[file] else {
            throw ParsedAdminOperation.rejection(
                404, "revision \(revision) has no part \(file)", "see `gwnode config history --part \(file)`")
        }
        var response = AdminResponse(contentType: "application/json5", body: Array(source.utf8))
        if asJSON, let root = try? JSON5Parser.parse(response.body) {
            response = AdminResponse(contentType: "application/json", body: Array(root.jsonText.utf8))
        }
        response.entityTag = history.version(at: revision).map { "\"\($0.revision)\"" }
        return response
    }

    private static func diff(
        of history: ConfigurationHistory, from: ConfigurationRevision?, to: ConfigurationRevision
    ) throws(Rejection) -> AdminResponse {
        if history.file != nil { try history.checkExistence() }
        guard let from = from ?? history.previousRevision else { throw noEarlierRevision }
        let (old, new) = (try history.sources(at: from), try history.sources(at: to))
        let changed = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted(by: PartName.areInOrder)
        return .text(
            changed.map { name in
                let prefix = name == PartName.main ? "" : "part \(name), "
                return LineDiff(from: old[name] ?? "", to: new[name] ?? "")
                    .unified(from: "\(prefix)revision \(from)", to: "\(prefix)revision \(to)")
            }.joined())
    }

    /// Applies the uploaded files, unless their texts are identical to those in force.
    private func apply(
        _ upload: ConfigurationUpload, expected: [ConfigurationRevision]?, _ options: ReviewOptions,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        @Sendable func run(_ respond: @escaping @Sendable (AdminResponse) -> Void) {
            change(expecting: expected, options, unverified: upload.involvesParts ? nil : upload, respond) {
                state throws(Rejection) in
                let missing = upload.removedParts.first { state.versions(of: $0).last?.source == nil }
                if let missing { throw ConfigurationHistory.unknownPart(missing) }
                return PlannedChange(upload: upload) { .json($0) }
            }
        }
        guard upload.involvesParts, !options.isDryRun else { return run(respond) }
        edits.run { done in
            run { response in
                respond(response)
                done()
            }
        }
    }

    /// Applies the texts of an earlier revision as a new revision. This fails if the same files are changed
    /// concurrently, or if `expected` is set and they have changed since.
    private func rollBack(
        _ file: String?, to revision: ConfigurationRevision?, expected: [ConfigurationRevision]?,
        by principal: AdminPrincipal, _ options: ReviewOptions, _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        change(expecting: expected, options, respond) { state throws(Rejection) in
            let history = ConfigurationHistory(state, of: file)
            if file != nil { try history.checkExistence() }
            try Self.check(expected, lastChange: history.revisions.last?.version.revision, in: state)
            guard let target = revision ?? history.rollbackTarget else { throw Self.noEarlierRevision }
            let (sources, current) = (try history.sources(at: target), try history.sources(at: state.revision))
            var upload = ConfigurationUpload(files: ConfigurationFile.stored(sources), author: "").made(by: principal)
            upload.author = history.author(principal.author, restoring: target)
            upload.removedParts = current.keys.filter { sources[$0] == nil }.sorted()
            upload.restoredRevision = target
            return PlannedChange(upload: upload, isBoundToState: true) {
                .json(
                    RestoredDocument(
                        revision: $0.revision ?? state.revision.number, restored: target.number,
                        unchanged: $0.unchanged, review: $0.review))
            }
        }
    }

    struct PlannedChange: Sendable {
        var upload: ConfigurationUpload
        /// Whether the plan holds only while its files are as they were when it was made.
        var isBoundToState = false
        /// Whether the upload is derived from the text in force, and so must be derived again if that changes.
        var isEdit = false
        var makeResponse: @Sendable (RevisionDocument) -> AdminResponse
    }

    /// Applies the upload that `plan` makes for the current state, and starts again if another revision comes first.
    ///
    /// - Parameters:
    ///   - expected: The revisions in `If-Match`. The upload's files must not have changed since one of them.
    ///   - unverified: What to submit if the state cannot be read, so that the response says what is wrong with its
    ///     text or with the cluster.
    func change(
        expecting expected: [ConfigurationRevision]?, _ options: ReviewOptions, unverified: ConfigurationUpload? = nil,
        attemptsLeft: Int = AdminLimits.maxAttempts, _ respond: @escaping @Sendable (AdminResponse) -> Void,
        plan: @escaping @Sendable (ClusterState) throws(Rejection) -> PlannedChange
    ) {
        services.readState(options.isDryRun ? .stale : .linearizable) { result in
            let state: ClusterState
            switch result {
            case .success(let value): state = value
            case .failure(let failure):
                guard var upload = unverified else { return respond(Self.response(failure)) }
                upload.expectedRevision = expected?.last
                upload.options = options
                return services.apply(upload) { respond(Self.response($0) { .json(RevisionDocument($0)) }) }
            }
            let planned: PlannedChange
            var upload: ConfigurationUpload
            do throws(Rejection) {
                planned = try plan(state)
                upload = planned.upload
                upload.options = options
                upload.base(on: state)
                let lastChange = upload.names.compactMap { state.versions(of: $0).last?.revision }.max()
                try Self.check(expected, lastChange: lastChange, in: state)
            } catch { return respond(error.response) }
            if options.isDryRun {
                return services.apply(upload) { result in
                    respond(Self.response(result) { planned.makeResponse(RevisionDocument($0)).markedUnchanged() })
                }
            }
            // A review holds only for the revision with which the upload was compared.
            if expected != nil || planned.isBoundToState || planned.isEdit || !options.isConfirmed {
                upload.expectedRevision = state.revision
            }
            upload.removeUnchangedFiles()
            if upload.names.isEmpty {
                let document = RevisionDocument(revision: state.revision.number, unchanged: planned.isEdit ? nil : true)
                return respond(planned.makeResponse(document).markedUnchanged())
            }
            services.apply(upload) { result in
                guard case .failure(.refused(let refusal)) = result, refusal.isConflict, attemptsLeft > 1 else {
                    return respond(Self.response(result) { planned.makeResponse(RevisionDocument($0)) })
                }
                let expected = planned.isBoundToState ? [state.revision] : expected
                change(expecting: expected, options, attemptsLeft: attemptsLeft - 1, respond, plan: plan)
            }
        }
    }

    /// Throws a 412 response if the files have changed since each of the revisions in `If-Match`.
    private static func check(
        _ expected: [ConfigurationRevision]?, lastChange: ConfigurationRevision?, in state: ClusterState
    ) throws(Rejection) {
        let unchanged = (lastChange ?? ConfigurationRevision.none)...state.revision
        guard let expected, let last = expected.last, !expected.contains(where: { unchanged.contains($0) }) else {
            return
        }
        throw Rejection(response: response(.refused(.revisionConflict(expected: last, current: state.revision))))
    }

    private static let noEarlierRevision = ParsedAdminOperation.rejection(
        404, "there is no earlier revision", "see /v1/config/history")
}

extension ConfigurationUpload {
    fileprivate func made(by principal: AdminPrincipal) -> ConfigurationUpload {
        var upload = self
        (upload.author, upload.needsGrant) = (principal.author, principal.grant.parts != nil)
        upload.isUntrusted = principal.grant.role == .preview
        return upload
    }
}
