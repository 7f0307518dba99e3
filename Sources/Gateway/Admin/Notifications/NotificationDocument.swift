import Model
import Posix
import State

/// The body of a request to a webhook.
package struct NotificationDocument: Encodable, Sendable {
    package struct Change: Encodable, Sendable {
        package var change: String
        package var at: String
        package var problem: ProblemDocument
    }

    /// Keeps the text within what chat services accept.
    private static let maxChangesInText: Int = 8

    /// The whole message for people. Slack and Mattermost show only this.
    package var text: String
    package var cluster: String
    /// The node that sends the message.
    package var node: String
    package var changes: [Change] = []
    /// The number of older changes that were dropped while the webhook failed.
    package var dropped: Int = 0

    package init(testOf cluster: String, node: String) {
        (self.cluster, self.node) = (cluster, node)
        text = "TEST in cluster \(Self.literal(cluster)): notifications from \(Self.literal(node)) arrive here."
    }

    package init(_ changes: [ProblemChange], dropped: Int, cluster: String, node: String) {
        (self.cluster, self.node, self.dropped) = (cluster, node, dropped)
        self.changes = changes.map { change in
            Change(change: change.kind.rawValue, at: change.at.description, problem: ProblemDocument(change.problem))
        }
        // A backlog may hold several changes of one problem, of which only the last still applies.
        let latest = changes.filter { change in changes.last { other in other.id == change.id } == change }
        let byUrgency = latest.sorted { left, right in Self.urgency(of: left) > Self.urgency(of: right) }
        var paragraphs = byUrgency.prefix(Self.maxChangesInText).map { change in Self.describe(change, in: cluster) }
        let omitted = latest.count - paragraphs.count + dropped
        if omitted > 0 { paragraphs.append("See `gwnode events` for \(counted(omitted, "more change")).") }
        text = paragraphs.joined(separator: "\n\n")
    }

    private static func urgency(of change: ProblemChange) -> UInt8 {
        change.kind == .ended ? 0 : change.problem.severity.rawValue
    }

    private static func describe(_ change: ProblemChange, in cluster: String) -> String {
        let problem = change.problem
        let headline = "in cluster \(literal(cluster)): \(literal(problem.summary))"
        if change.kind == .ended {
            return "RESOLVED \(headline)\nFrom \(timestamp(problem.since)) to \(timestamp(change.at))"
        }
        let trend = change.kind == .started ? "" : " (\(change.kind.rawValue))"
        var lines = [
            "\(problem.severity.name.uppercased())\(trend) \(headline)",
            "Since: \(timestamp(problem.since))",
            "Effect: \(literal(problem.effect))",
        ]
        if let command = problem.command { lines.append("Try: \(literal(command))") }
        return lines.joined(separator: "\n")
    }

    private static func timestamp(_ time: WallTime) -> String {
        time.description.prefix { character in character != "." }.replacing("T", with: " ") + " UTC"
    }

    /// Returns a code span, in which chat services ignore markup and mentions. Slack reads `<…>` even there.
    private static func literal(_ text: String) -> String {
        let replacements: [Unicode.Scalar: Unicode.Scalar] = ["`": "'", "<": "‹"]
        let bounded = printable(text).truncated(toBytes: ClusterProblem.Limit.textBytes)
        let scalars = bounded.unicodeScalars.map { scalar in replacements[scalar] ?? scalar }
        return "`\(String(String.UnicodeScalarView(scalars)))`"
    }
}

/// The response body of `POST /v1/notifications/test`.
package struct NotificationTestDocument: Codable, Sendable {
    package struct Delivery: Codable, Sendable {
        /// `webhook` or `heartbeat`.
        package var kind: String
        package var name: String
        /// Absent if the receiver has accepted the request.
        package var failure: String?

        package init(kind: String, name: String) {
            self.kind = kind
            self.name = name
        }
    }

    package var deliveries: [Delivery]

    package init(deliveries: [Delivery]) { self.deliveries = deliveries }
}
