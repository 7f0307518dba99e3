import Admin
import Node
import Posix

struct EventsCommand: Command {
    static let syntax = CommandSyntax(
        name: "events", section: .observe,
        options: OptionSyntax.access + [
            .format, .flag("--follow", "Keep printing new events until ^C."),
            .flag("--wide", "List each backend. On a terminal, those that go up or down together share a line."),
            .stale,
        ],
        summary: "Lists elections, failovers, health changes and more.",
        details: """
            The cluster keeps 256 events, and frequent kinds do not push out rare ones. The table folds repeats, such \
            as those of a flapping backend; JSON lists them all. Timestamps come from the node that reported the event.
            """,
        examples: [("gwnode events --follow", "Watch a failover as it happens")])

    private let options: CommonOptions
    private let follows: Bool
    private let isWide: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (options, follows, isWide) = (try .init(arguments), arguments.has("--follow"), arguments.has("--wide"))
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        var last = try show(client, options.consistency, after: 0)
        while follows {
            sleep(for: .milliseconds(500))
            // Operators follow events when the cluster is in trouble, so use stale reads, which work without a quorum.
            do throws(CommandError) { last = try show(client, .stale, after: last) } catch {
                guard error.code == .unreachable else { throw error }
            }
        }
    }

    /// Prints the cluster events after number `sequence`, and returns the sequence number from which the next call
    /// continues.
    private func show(
        _ client: ClusterAdminClient, _ consistency: AdminServices.Consistency, after sequence: UInt64
    ) throws(CommandError) -> UInt64 {
        let request = AdminClientRequest.get("/v1/events", ["after=\(sequence)"], consistency)
        let document = try client.send(expecting: EventsDocument.self, request)
        switch options.format {
        case .json:
            for event in document.events { Terminal.write(jsonLine(event) + "\n") }
        case .table:
            let events = Terminal.isInteractive && !isWide ? HealthEventBursts.merged(document.events) : document.events
            for line in EventListFormatter.lines(events) { Terminal.write(line + "\n") }
        }
        // A lagging node reports an older last event. Never move the cursor back, or events would be printed twice.
        return max(sequence, document.last)
    }
}
