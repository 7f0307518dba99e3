import Configuration
import Model

/// Reads a gateway file that consists of the given routes and two listeners.
enum RouteFile {
    static func read(_ routes: String, _ rest: String = "") throws -> GatewayConfiguration {
        let text = """
            { listeners: [{ name: "http", port: 80 }, { name: "internal", port: 9000 }], routes: [\(routes)], \(rest) }
            """
        return try GatewayConfiguration.read(Array(text.utf8), file: "g")
    }

    static let upstreams = """
        upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }, { name: "b", backends: ["10.0.0.2:80"] }]
        """
}
