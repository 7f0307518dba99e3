import Admin
import HTTP
import Model
import Node
import Posix

/// Shows the review of a change, and decides from `--yes`, `--strict`, `--dry-run` and the terminal whether it proceeds.
struct ChangeApproval {
    private struct ReviewedDocument: Decodable {
        var review: ChangeReview?
        var warnings: [String]?
    }

    private let confirmingFlag: String?
    private let options: ReviewOptions
    private let readsStandardInput: Bool

    /// - Parameter flag: The command's own flag that confirms the harm, as `--yes` does.
    init(_ arguments: ParsedArguments, confirmedBy flag: String? = nil) {
        confirmingFlag = flag
        readsStandardInput = arguments.operands.contains { ["-", "/dev/stdin"].contains($0) }
        let isStrictByDefault: Bool = !["", "0", "false"].contains(environmentVariable("GWNODE_STRICT") ?? "")
        options = ReviewOptions(
            isStrict: arguments.has("--strict") || isStrictByDefault,
            isConfirmed: arguments.has("--yes") || flag.map(arguments.has) == true,
            isDryRun: arguments.has("--dry-run"))
    }

    private var refusal: CommandError {
        CommandError(
            .failure,
            "nothing was changed, because the change is harmful; add \(confirmingFlag ?? "--yes") if it is intended")
    }

    var isDryRun: Bool { options.isDryRun }
    var refusesHarm: Bool { options.refusesHarm }
    private var asks: Bool {
        guard !options.isStrict, !options.isConfirmed, !isDryRun else { return false }
        return readsStandardInput ? Terminal.showsPrompts : Terminal.canAsk
    }

    /// The options under which a change is refused whenever this command would refuse it or ask.
    private var screening: ReviewOptions {
        ReviewOptions(isStrict: refusesHarm || asks, isConfirmed: options.isConfirmed, isDryRun: isDryRun)
    }

    /// Judges a change from the cluster's status. Returns the options for `send(_:approvedWith:_:)`, or nil after a dry
    /// run.
    func approve(_ change: ProposedChange, as action: String) throws(CommandError) -> ReviewOptions? {
        var review = ChangeReview(of: change, at: .now())
        if isDryRun, review.effects.isEmpty { throw CommandError(.failure, ChangeReview.unknownSubject) }
        // The command's own output says what it has done.
        if !isDryRun { review.effects = [] }
        let isRefused: Bool = screening.refuses(review)
        show(review, isRefused: isRefused && !asks)
        if isRefused { try confirm(action) }
        if isDryRun {
            reportDryRun()
            return nil
        }
        // An answer confirms only the dangers that the question has named.
        return ReviewOptions(isStrict: refusesHarm, isConfirmed: options.isConfirmed || !review.dangers.isEmpty)
    }

    /// Handles a harm that only the command can see.
    func approve(despite harm: String, as action: String) throws(CommandError) {
        Terminal.writeNotice("\(refusesHarm ? "refused" : "warning"): \(printable(harm))")
        if refusesHarm || asks { try confirm(action) }
    }

    /// Sends a change after `approve`. Unless it is confirmed, the node judges it again, in case another came first.
    func send(_ request: AdminClientRequest, approvedWith approved: ReviewOptions, _ client: ClusterAdminClient)
        throws(CommandError)
    {
        let response = try client.send(request.adding(approved.query), returnsRefusedReview: true)
        guard response.status >= 400 else { return }
        if let review = Self.document(in: response)?.review { show(review, isRefused: true) }
        throw refusal
    }

    /// Sends a change that the node judges. Returns nil after a dry run.
    func send(_ request: AdminClientRequest, as action: String, _ client: ClusterAdminClient) throws(CommandError)
        -> AdminClientResponse?
    {
        let client: ClusterAdminClient = client.refusingOlderNodes
        var response = try client.send(request.adding(screening.query), returnsRefusedReview: true)
        let review = Self.document(in: response)?.review
        if let review { show(review, isRefused: response.status >= 400 && !asks) }
        if response.status >= 400 {
            try confirm(action)
            // The answer holds only for the revision that was reviewed.
            let revision = review?.baseRevision.map { ConfigurationRevision($0) }
            response = try client.send(request.adding(["confirm=true"]).conditional(on: revision))
        }
        for warning in Self.document(in: response)?.warnings ?? [] {
            Terminal.writeNotice("warning: \(printable(warning))")
        }
        if isDryRun { reportDryRun() }
        return isDryRun ? nil : response
    }

    /// Changes the configuration, and returns the revision that is then in force, or nil after a dry run.
    func edit(_ request: AdminClientRequest, as action: String, _ client: ClusterAdminClient) throws(CommandError) -> (
        revision: UInt64, isUnchanged: Bool
    )? {
        guard let document = try send(request, as: action, client)?.decoded(as: RevisionDocument.self) else {
            return nil
        }
        if let revision = document.revision { return (revision, document.unchanged == true) }
        throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
    }

    private static func document(in response: AdminClientResponse) -> ReviewedDocument? {
        try? response.decoded(as: ReviewedDocument.self)
    }

    private func confirm(_ action: String) throws(CommandError) {
        guard asks else { throw refusal }
        guard Terminal.ask(printable(action)) else { throw CommandError(.failure, "canceled; nothing was changed") }
    }

    private func show(_ review: ChangeReview, isRefused: Bool) {
        var lines = review.effects
        if isDryRun { lines += review.probes.map { "probe: \($0)" } }
        if !review.skippedNodes.isEmpty { lines.append("not tried on \(review.skippedNodes.joined(separator: ", "))") }
        let objections: [String] = isRefused ? options.objections(to: review) : []
        lines += (review.harms.filter { !objections.contains($0) } + review.warnings).map { "warning: \($0)" }
        lines += objections.map { "refused: \($0)" }
        for line in lines { Terminal.writeNotice(printable(line)) }
    }

    private func reportDryRun() { Terminal.write("valid; nothing was changed\n") }
}

extension ReviewOptions {
    fileprivate var query: [String] {
        [("strict=true", isStrict), ("confirm=true", isConfirmed), ("validate=only", isDryRun)].filter(\.1).map(\.0)
    }
}
