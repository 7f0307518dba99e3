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
    private let isConfirmed: Bool
    private let isStrict: Bool
    private let readsStandardInput: Bool
    let isDryRun: Bool

    /// - Parameter flag: The command's own flag that confirms the harm, as `--yes` does.
    init(_ arguments: ParsedArguments, confirmedBy flag: String? = nil) {
        confirmingFlag = flag
        (isConfirmed, isDryRun) = (
            arguments.has("--yes") || flag.map(arguments.has) == true, arguments.has("--dry-run")
        )
        readsStandardInput = arguments.operands.contains { ["-", "/dev/stdin"].contains($0) }
        isStrict =
            arguments.has("--strict") || !["", "0", "false"].contains(environmentVariable("GWNODE_STRICT") ?? "")
    }

    private var refusal: CommandError {
        CommandError(
            .failure,
            "nothing was changed, because the change is harmful; add \(confirmingFlag ?? "--yes") if it is intended")
    }

    var refusesHarm: Bool { isStrict && !isConfirmed }
    private var asks: Bool {
        !isStrict && !isConfirmed && !isDryRun && (readsStandardInput ? Terminal.showsPrompts : Terminal.canAsk)
    }

    /// Judges a change from the cluster's status. Returns false after a dry run.
    func approve(_ change: ProposedChange, as action: String) throws(CommandError) -> Bool {
        var review = ChangeReview(of: change, at: .now())
        if isDryRun, review.effects.isEmpty { throw CommandError(.failure, ChangeReview.unknownSubject) }
        // The command's own output says what it has done.
        if !isDryRun { review.effects = [] }
        show(review)
        if !review.harms.isEmpty, refusesHarm || asks { try confirm(action) }
        if isDryRun { reportDryRun() }
        return !isDryRun
    }

    /// Handles a harm that only the command can see.
    func approve(despite harm: String, as action: String) throws(CommandError) {
        Terminal.writeNotice("warning: \(printable(harm))")
        if refusesHarm || asks { try confirm(action) }
    }

    /// Sends a change after `approve`. In strict mode the node judges it again, in case another change came first.
    func sendApproved(_ request: AdminClientRequest, _ client: ClusterAdminClient) throws(CommandError) {
        let response = try client.send(request.adding(refusesHarm ? ["strict=true"] : []), returnsRefusedReview: true)
        guard response.status >= 400 else { return }
        if let review = Self.document(in: response)?.review { show(review) }
        throw refusal
    }

    /// Sends a change that the node judges. Returns nil after a dry run.
    func send(_ request: AdminClientRequest, as action: String, _ client: ClusterAdminClient) throws(CommandError)
        -> AdminClientResponse?
    {
        let client: ClusterAdminClient = client.refusingOlderNodes
        let parameters = [
            ("strict=true", refusesHarm || asks), ("confirm=true", isConfirmed), ("validate=only", isDryRun),
        ]
        var response = try client.send(request.adding(parameters.filter(\.1).map(\.0)), returnsRefusedReview: true)
        let review = Self.document(in: response)?.review
        if let review { show(review) }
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

    private func show(_ review: ChangeReview) {
        var lines = review.effects
        if isDryRun { lines += review.probes.map { "probe: \($0)" } }
        if !review.skippedNodes.isEmpty { lines.append("not tried on \(review.skippedNodes.joined(separator: ", "))") }
        lines += (review.harms + review.warnings).map { "warning: \($0)" }
        for line in lines { Terminal.writeNotice(printable(line)) }
    }

    private func reportDryRun() { Terminal.write("valid; nothing was changed\n") }
}
