import HTTP
import Posix

enum ProxyCommandMessages {
    /// Returns the text to print once the proxy accepts connections.
    static func banner(_ plan: ProxyCommandConfiguration, directory: String?) -> String {
        let backends = plan.backends.map(\.description).joined(separator: ", ")
        let address = plan.isTCP ? "tcp://\(plan.clientAddress)" : "http://\(plan.clientAddress)/"
        return """
            \(address) forwards to \(backends)
            Dashboard: http://\(plan.admin)/

            \(nextSteps(directory))
            Press ^C to stop.

            """
    }

    private static func nextSteps(_ directory: String?) -> String {
        guard let directory else {
            return
                "Nothing is saved. Add --directory DIR to keep the configuration files and grow them into a cluster."
        }
        let (node, gateway) = (
            "\(directory)/\(ProxyCommandConfiguration.nodeFileName)",
            "\(directory)/\(ProxyCommandConfiguration.gatewayFileName)"
        )
        return """
            Start again:  gwnode run --config \(node)
            Change it:    edit \(gateway), then run: gwnode config apply \(gateway)
            Add nodes:    see the comments in \(node)
            """
    }

    static func unreachableNotice(_ backend: HostPort, _ reason: String) -> String {
        "\(backend) is not reachable yet (\(reason)). It will get requests as soon as it is up."
    }
}
