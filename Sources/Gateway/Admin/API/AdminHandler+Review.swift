import Configuration
import Model
import Posix
import Raft
import State
import TLS

extension AdminHandler {
    typealias Respond = @Sendable (AdminResponse) -> Void

    /// Judges a change, and calls `carryOut` unless it is refused or a dry run. A configuration is judged later, when it
    /// has been validated.
    func review(
        _ action: ParsedAdminOperation, _ options: ReviewOptions, _ respond: @escaping Respond,
        carryOut: @escaping @Sendable (@escaping Respond) -> Void
    ) {
        @Sendable func decide(_ change: ProposedChange?) {
            let review = change.map { ChangeReview(of: $0, at: .now()) } ?? ChangeReview()
            if options.refuses(review) { return respond(.refusing(review)) }
            if options.isDryRun, review.effects.isEmpty { return respond(.problem(404, ChangeReview.unknownSubject)) }
            if options.isDryRun { return respond(action.response(with: review, isAccepted: false).markedUnchanged()) }
            if review.harms.isEmpty { return carryOut(respond) }
            carryOut { respond($0.status < 300 ? action.response(with: review, isAccepted: true) : $0) }
        }
        // A change is acknowledged once every reachable node serves it, so the local state is recent enough.
        switch action {
        case .setMode, .changeMember:
            services.status(.stale) { status in decide((try? status.get()).flatMap { action.proposedChange(in: $0) }) }
        case .changeConsumer, .deregister, .secrets(.edit):
            let configuration = services.servedFiles()?.merged
            services.readState(.stale) { state in
                decide((try? state.get()).flatMap { action.proposedChange(in: $0, configuration) })
            }
        case _: carryOut(respond)
        }
    }
}

extension MemberChangeCommand.Request {
    package func proposedChange(in status: StatusDocument) -> ProposedChange? {
        switch self {
        case .drain(let id), .drainWithoutTimeout(let id):
            status.nodes.first { $0.id == id.number }.map { .drain($0, status) }
        case .remove(let id): status.nodes.first { $0.id == id.number }.map { .memberRemoval($0, status) }
        case .add, .promote, .demote, .undrain: nil
        }
    }
}

extension ParsedAdminOperation {
    static func reviewOptions(_ request: AdminRequest) throws(Rejection) -> ReviewOptions {
        guard [nil, "only"].contains(request.query["validate"]) else {
            throw rejection(400, "invalid parameter validate", "use validate=only, or omit it")
        }
        var options = ReviewOptions(
            isStrict: try isTrue("strict", in: request), isConfirmed: try isTrue("confirm", in: request),
            isDryRun: request.query["validate"] != nil)
        options.request = request.pending
        return options
    }

    fileprivate func proposedChange(in status: StatusDocument) -> ProposedChange? {
        switch self {
        case .setMode(let backend, let mode): return .backendMode([backend], mode, status)
        case .changeMember(let request, _): return request.proposedChange(in: status)
        case _: return nil
        }
    }

    fileprivate func proposedChange(in state: ClusterState, _ configuration: GatewayConfiguration?) -> ProposedChange? {
        func storing(_ chain: [UInt8], as name: String) -> ProposedChange? {
            CertificateSummary(pem: chain).map { .certificate(name, $0, state, configuration) }
        }
        switch self {
        case .deregister(let key): return .deregistration(key, state, configuration)
        case .changeConsumer(let name, let change): return .consumer(name, change, state.consumers, configuration)
        case .secrets(.edit(.setCertificate(let name, let bundle))): return storing(bundle.chain, as: name)
        case .secrets(.edit(.restoreCertificate(let name))):
            return state.previousCertificates[name].flatMap { storing($0.chain, as: name) }
        case _: return nil
        }
    }

    fileprivate func response(with review: ChangeReview, isAccepted: Bool) -> AdminResponse {
        switch self {
        case .setMode(_, let mode): .json(ChangedBackendModeDocument(mode: mode, review: review))
        case .changeMember: .json(AcceptedDocument(accepted: isAccepted, review: review), status: 202)
        case _: .json(AcceptedDocument(accepted: isAccepted, review: review))
        }
    }
}
