import Model
import Posix
import State

extension AdminHandler {
    static func configuration(at revision: ConfigurationRevision?, in state: ClusterState) -> AdminResponse {
        guard let record = state.configuration(at: revision ?? state.revision) else {
            return revisionNotFound(revision, in: state)
        }
        var response = AdminResponse(contentType: "application/json5", body: Array(record.source.utf8))
        response.entityTag = "\"\(record.revision)\""
        return response
    }

    static func diff(from: ConfigurationRevision?, to: ConfigurationRevision?, in state: ClusterState) -> AdminResponse
    {
        guard let from = from ?? state.history.last?.revision else { return noEarlierRevision }
        guard let old = state.configuration(at: from) else { return revisionNotFound(from, in: state) }
        guard let new = state.configuration(at: to ?? state.revision) else { return revisionNotFound(to, in: state) }
        let difference = LineDiff(from: old.source, to: new.source)
        return .text(difference.unified(from: "revision \(old.revision)", to: "revision \(new.revision)"))
    }

    /// Applies the uploaded configuration, unless its text is identical to that of the active one.
    func apply(
        _ upload: ConfigurationUpload, expected: [ConfigurationRevision]?,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.readState(.linearizable) { [services] result in
            var upload = upload
            switch result {
            case .success(let state):
                if let refusal = Self.conflictResponse(expected, in: state) { return respond(refusal) }
                if expected != nil { upload.expectedRevision = state.revision }
                if let source = state.configuration?.source, source.utf8.elementsEqual(upload.source.utf8) {
                    return respond(
                        .json(RevisionDocument(revision: state.revision.number, unchanged: true)).markedUnchanged())
                }
            // The cluster state could not be read. Submit the configuration anyway, so that `services.apply` reports
            // what is wrong with its text or with the cluster.
            case .failure: upload.expectedRevision = expected?.last
            }
            services.apply(upload) { result in
                respond(Self.response(result) { .json(RevisionDocument($0)) })
            }
        }
    }

    /// Rolls the configuration back by applying the text of an earlier revision as a new revision. This fails if
    /// another revision is applied concurrently, or if `expected` is set and does not contain the active revision.
    func rollBack(
        to revision: ConfigurationRevision?, expected: [ConfigurationRevision]?, author: String,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.readState(.linearizable) { [services] result in
            let state: ClusterState
            switch result {
            case .success(let value): state = value
            case .failure(let failure): return respond(Self.response(failure))
            }
            if let refusal = Self.conflictResponse(expected, in: state) { return respond(refusal) }
            guard let target = revision ?? CommittedConfiguration.rollbackTarget(state) else {
                return respond(Self.noEarlierRevision)
            }
            guard let record = state.configuration(at: target) else {
                return respond(Self.revisionNotFound(target, in: state))
            }
            if record.source == state.configuration?.source {
                let document = RestoredDocument(
                    revision: state.revision.number, restored: target.number, unchanged: true)
                return respond(.json(document))
            }
            let upload = ConfigurationUpload(
                source: record.source, name: "revision \(target)", expectedRevision: state.revision,
                author: CommittedConfiguration.author(author, restoring: target), isNew: false)
            services.apply(upload) { result in
                respond(
                    Self.response(result) {
                        .json(RestoredDocument(revision: $0.revision.number, restored: target.number))
                    })
            }
        }
    }

    /// Returns a 412 response if the active configuration revision is not among `expected`, the revisions in
    /// `If-Match`. Returns nil if it is, or if `expected` is nil.
    static func conflictResponse(_ expected: [ConfigurationRevision]?, in state: ClusterState) -> AdminResponse? {
        guard let expected, let last = expected.last, !expected.contains(state.revision) else { return nil }
        return response(.refused(.revisionConflict(expected: last, current: state.revision)))
    }

    private static let noEarlierRevision = AdminResponse.problem(
        404, "there is no earlier revision", hint: "see /v1/config/history")

    private static func revisionNotFound(_ revision: ConfigurationRevision?, in state: ClusterState) -> AdminResponse {
        guard let revision, state.configuration != nil else {
            return .problem(404, "the cluster has no configuration yet", hint: "apply a gateway file")
        }
        let oldest = (state.history.first ?? state.configuration)?.revision ?? .none
        return .problem(
            404, "revision \(revision) does not exist or is no longer kept", hint: "use \(oldest) to \(state.revision)"
        )
    }
}

extension CommittedConfiguration {
    private static let restoring = ", back to "

    /// Returns the author string under which the configuration history records a rollback to `revision`.
    static func author(_ author: String, restoring revision: ConfigurationRevision) -> String {
        "\(author)\(restoring)\(revision)"
    }

    /// The earlier configuration revision whose text this revision restored, or nil if this revision is not a rollback.
    private var restoredRevision: ConfigurationRevision? {
        guard let end = author.ranges(of: Self.restoring).last?.upperBound,
            let restoredRevision = ConfigurationRevision(parsing: author[end...])
        else { return nil }
        return restoredRevision < revision ? restoredRevision : nil
    }

    /// Returns the default target of a configuration rollback: the revision before the one that first introduced the
    /// active text. A second rollback therefore goes further back instead of undoing the first.
    package static func rollbackTarget(_ state: ClusterState) -> ConfigurationRevision? {
        var origin = state.configuration
        while let restoredRevision = origin?.restoredRevision, let record = state.configuration(at: restoredRevision) {
            origin = record
        }
        guard let origin else { return nil }
        // Search below the revision that introduced the active configuration text. If that revision has been evicted
        // from the history, so have all older ones, and there is nothing to roll back to.
        let limit = origin.restoredRevision ?? origin.revision
        return state.history.last { $0.revision < limit && $0.source != origin.source }?.revision
    }
}
