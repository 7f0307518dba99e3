import Configuration
import Model

/// Reads a gateway file that consists of the given routes and two listeners.
enum RouteFile {
    static func read(_ routes: String, _ rest: String = "") throws -> GatewayConfiguration {
        try load(routes, rest).value
    }

    static func load(_ routes: String, _ rest: String = "") throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: "http", port: 80 }, { name: "internal", port: 9000 }], routes: [\(routes)], \(rest) }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    static let upstreams = """
        upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }, { name: "b", backends: ["10.0.0.2:80"] }]
        """
}
