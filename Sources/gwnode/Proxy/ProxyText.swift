import Gateway
import Posix

enum ProxyText {
    /// Returns the text to print once the proxy accepts connections.
    static func introduction(_ plan: ProxyPlan, directory: String?) -> String {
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
                "Nothing is kept. To keep configuration files, and to build a cluster from them, add --directory DIR."
        }
        let (node, gateway) = ("\(directory)/\(ProxyPlan.nodeName)", "\(directory)/\(ProxyPlan.gatewayName)")
        return """
            Start again:  gwnode run --config \(node)
            Change it:    edit \(gateway), then run: gwnode config apply \(gateway)
            Add nodes:    see the comments in \(node)
            """
    }

    static func absence(_ backend: HostPort, _ obstacle: String) -> String {
        "\(backend) is not reachable yet (\(obstacle)). It gets requests as soon as it is."
    }
}
