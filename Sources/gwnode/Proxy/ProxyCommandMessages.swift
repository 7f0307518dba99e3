import Gateway
import Posix

enum ProxyCommandMessages {
    /// Returns the text to print once the proxy accepts connections.
    static func introduction(_ plan: ProxyCommandConfiguration, directory: String?) -> String {
        let backends = plan.backends.map(\.description).joined(separator: ", ")
        return """
            http://\(plan.client)/ forwards to \(backends)
            Dashboard: http://\(plan.admin)/

            \(next(directory))
            Press ^C to stop.

            """
    }

    private static func next(_ directory: String?) -> String {
        guard let directory else {
            return
                "Nothing is saved. Add --directory DIR to keep the configuration files and grow them into a cluster."
        }
        let (node, gateway) = ("\(directory)/\(ProxyCommandConfiguration.nodeName)", "\(directory)/\(ProxyCommandConfiguration.gatewayName)")
        return """
            Start again:  gwnode run --config \(node)
            Change it:    edit \(gateway), then run: gwnode config apply \(gateway)
            Add nodes:    see the comments in \(node)
            """
    }

    static func absence(_ backend: HostPort, _ obstacle: String) -> String {
        "\(backend) is not reachable yet (\(obstacle)). It will get requests as soon as it is up."
    }
}
