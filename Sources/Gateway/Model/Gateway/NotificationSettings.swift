import HTTP

/// Where the cluster reports its problems.
package struct NotificationSettings: Equatable, Sendable {
    package static let maxWebhooks: Int = 8

    /// Their names are unique.
    package private(set) var webhooks: [NotificationReceiver] = []
    package private(set) var heartbeat: NotificationReceiver?

    /// Numbers the webhooks that have the same name, such as two channels of one service.
    package init(webhooks: [NotificationReceiver] = [], heartbeat: NotificationReceiver? = nil) {
        self.heartbeat = heartbeat
        for (position, var webhook) in webhooks.enumerated() {
            let namesakes = webhooks[..<position].count { earlier in earlier.name == webhook.name }
            if namesakes > 0 { webhook.name += " (\(namesakes + 1))" }
            self.webhooks.append(webhook)
        }
    }

    mutating func resolveSecrets(with resolver: inout SecretResolver) {
        for index in webhooks.indices { webhooks[index].resolveSecrets(with: &resolver) }
        heartbeat?.resolveSecrets(with: &resolver)
    }
}

/// A webhook or the receiver of heartbeats.
package struct NotificationReceiver: Equatable, Sendable {
    /// Stands for the URL in all output, because the URL is usually a credential.
    package var name: String
    package var url: SecretText
    /// The PEM file with the CA certificates that verify the server, or nil for the system's.
    package var authority: String?

    package init(url: SecretText, name: String? = nil, authority: String? = nil) {
        self.name = name ?? url.secretNames.first ?? HTTPURL(url.value ?? "")?.hostPort.host ?? ""
        self.url = url
        self.authority = authority
    }

    fileprivate mutating func resolveSecrets(with resolver: inout SecretResolver) {
        resolver.resolve(&url)
        guard let text = url.value, HTTPURL(text) == nil else { return }
        resolver.refuse(url.secretNames, "notifications need an http or https URL without a password")
    }
}
