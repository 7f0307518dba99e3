import HTTP
import Model
import Posix

extension SchemaField where Value == NotificationSettings {
    static var notifications: SchemaField {
        let webhooks: SchemaField<[NotificationReceiver]> = .optional(
            "webhooks", .array(of: .receiver, count: 0...NotificationSettings.maxWebhooks), default: [],
            parts: .refused,
            "URLs that get a POST with JSON when a problem starts or ends. Slack, Mattermost, Teams and Discord show it."
        )
        let heartbeat: SchemaField<NotificationReceiver?> = .optional(
            "heartbeat", Schema<NotificationReceiver>.receiver, parts: .refused,
            "URL that gets a GET every 30 s while the cluster serves, for a service that alerts when they stop.")
        let settings = Schema<NotificationSettings>.object(webhooks, heartbeat) { webhooks, heartbeat in
            NotificationSettings(webhooks: webhooks, heartbeat: heartbeat)
        }
        return .optional(
            "notifications", settings, default: NotificationSettings(), parts: .refused,
            "Webhooks that hear of the cluster's problems, and a heartbeat that reveals the loss of all nodes."
        )
    }
}

extension Schema where Value == NotificationReceiver {
    fileprivate static var receiver: Schema {
        let location = Schema<SecretText>.secretText("a URL", bytes: 1...2048).rule(
            { url in url.value.map { text in HTTPURL(text) != nil } ?? true },
            message: "not an http or https URL without a password",
            hint: "use a URL such as \"https://chat.example.net/hooks/abc\"")
        let url: SchemaField<SecretText> = .required("url", location, parts: .refused, "The URL. It can use secrets.")
        let name: SchemaField<String?> = .optional(
            "name", Schema<String>.name, parts: .refused,
            "Name that logs and problems show in place of the URL. Default: the secret's name, or else the host.")
        let authority: SchemaField<String?> = .optional(
            "authority", Schema<String>.absolutePath, parts: .refused,
            "PEM file with the CA certificates that verify the server, on every node. Default: the system's.")
        return object(
            url.example("\"https://alerts.example.net/abc\""), name.example("\"alerts\""),
            authority.example("\"/etc/gwnode/alerts-ca.pem\"")
        ) { url, name, authority in
            NotificationReceiver(url: url, name: name, authority: authority)
        }.orShorthand(location) { url in NotificationReceiver(url: url) }
    }
}
