import Admin
import Node
import Posix

struct NotificationsTestCommand: Command {
    static let syntax = CommandSyntax(
        name: "notifications test", section: .observe, options: OptionSyntax.access + [.format],
        summary: "Sends a test message to each webhook, and a heartbeat.",
        details: """
            The node that gets the command sends them. Any node may have to report a problem, so run it on each. It \
            fails unless all receivers accept their requests.
            """,
        examples: [("gwnode notifications test", "Check that messages from this node arrive")])

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        let document = try client.send(expecting: NotificationTestDocument.self, .post("/v1/notifications/test", []))
        if document.deliveries.isEmpty {
            throw CommandError(
                .failure,
                "there is nothing to test; add `notifications: { webhooks: [\"URL\"] }` with `gwnode config edit`")
        }
        let lines = document.deliveries.map { delivery in
            let outcome = delivery.failure.map { reason in "failed: \(reason)" } ?? "delivered"
            return printable("\(delivery.kind) \(delivery.name): \(outcome)") + "\n"
        }
        options.format.write(document, or: lines.joined())
        let failures = document.deliveries.count { delivery in delivery.failure != nil }
        if failures > 0 { throw CommandError(.failure, "\(counted(failures, "receiver")) did not get the test") }
    }
}
