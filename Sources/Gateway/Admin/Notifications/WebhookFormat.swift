import HTTP

/// The form of JSON that a webhook needs. Its URL tells, so that the one that a chat service hands out just works.
package enum WebhookFormat: Equatable, Sendable {
    case standard, teams, discord
    /// Discord's endpoint for Slack's format.
    case discordAsSlack

    /// Discord refuses longer texts.
    private static let maxDiscordUnits: Int = 2000

    package init(_ url: HTTPURL) {
        let host: String = "." + url.hostPort.host.lowercased()
        if [".discord.com", ".discordapp.com"].contains(where: host.hasSuffix) {
            self = url.target.prefix { $0 != "?" }.hasSuffix("/slack") ? .discordAsSlack : .discord
        } else {
            self = [".api.powerplatform.com", ".logic.azure.com"].contains(where: host.hasSuffix) ? .teams : .standard
        }
    }

    package func body(for message: NotificationDocument) -> AdminResponse {
        switch self {
        case .standard: .json(message)
        case .teams: .json(TeamsMessage(message: message))
        case .discord: .json(["content": Self.shortenedForDiscord(message.text)])
        case .discordAsSlack: .json(["text": Self.shortenedForDiscord(message.text)])
        }
    }

    /// Drops whole lines, because foreign text could mention people if its code span were cut.
    private static func shortenedForDiscord(_ text: String) -> String {
        if text.utf16.count <= maxDiscordUnits { return text }
        let ending: String = "See `gwnode events` for the rest."
        var kept: String = ""
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            guard kept.utf16.count + line.utf16.count + ending.utf16.count < maxDiscordUnits else { break }
            kept += line + "\n"
        }
        return kept + ending
    }
}

/// A workflow of Teams shows only Adaptive Cards. The usual keys stay, because other workflows have the same hosts.
private struct TeamsMessage: Encodable {
    private enum Key: CodingKey { case type, attachments }

    private struct Attachment: Encodable {
        let contentType: String = "application/vnd.microsoft.card.adaptive"
        let content: Card
    }

    private struct Card: Encodable {
        let type: String = "AdaptiveCard"
        let version: String = "1.2"
        let body: [Line]
    }

    /// Cards have no code spans. A text run has no Markdown at all, so foreign text cannot disguise a link.
    private struct Line: Encodable {
        let type: String = "RichTextBlock"
        let spacing: String
        let inlines: [[String: String]]
    }

    let message: NotificationDocument

    func encode(to encoder: any Encoder) throws {
        var lines: [Line] = []
        for paragraph in message.text.split(separator: "\n\n") {
            for (index, line) in paragraph.split(separator: "\n").enumerated() {
                let run: [String: String] = ["type": "TextRun", "text": String(line.filter { $0 != "`" })]
                lines.append(Line(spacing: index == 0 ? "medium" : "none", inlines: [run]))
            }
        }
        try message.encode(to: encoder)
        var container: KeyedEncodingContainer<Key> = encoder.container(keyedBy: Key.self)
        try container.encode("message", forKey: .type)
        try container.encode([Attachment(content: Card(body: lines))], forKey: .attachments)
    }
}
