import Model
import Posix
import State

/// The response body of `GET /v1/config/parts`.
package struct PartsDocument: Codable, Sendable {
    /// A part in force, and its last change.
    package struct Part: Codable, Sendable {
        package var name: String
        package var revision: UInt64
        package var author: String
        package var at: String
        package var bytes: Int
    }

    package var parts: [Part]

    init(_ state: ClusterState, only name: String?) {
        parts = state.parts.versions.filter { name == nil || $0.key == name }.compactMap { name, versions in
            guard let version = versions.last, let source = version.source else { return nil }
            return Part(
                name: name, revision: version.revision.number, author: version.author, at: version.at.description,
                bytes: source.utf8.count)
        }.sorted { $0.name < $1.name }
    }
}

/// The body of `PUT /v1/config/files` and `POST /v1/explain`.
package struct FilesDocument: Codable, Sendable {
    package struct File: Codable, Sendable {
        /// The name of the part, or `main` for the main file.
        package var part: String
        /// The file name to show in validation messages.
        package var name: String?
        package var text: String

        package init(part: String, name: String?, text: String) {
            self.part = part
            self.name = name
            self.text = text
        }
    }

    package var files: [File]

    package init(files: [File]) { self.files = files }
}

/// The response body of `GET /v1/routes`.
package struct RoutesDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        /// The route's label in metrics and logs.
        package var name: String
        /// The part that defines the route. Absent for the main file.
        package var part: String?
        package var hosts: [String]
        package var paths: [String]
        package var exact: Bool
        /// The conditions of `match`. Absent if there are none.
        package var conditions: String?
        /// One of `upstream`, `split`, `redirect`, `respond` and `files`.
        package var action: String
        package var upstreams: [String]
        package var policies: [String]
        package var auth: [String]
        package var rateLimits: [String]
        /// The listeners to which the route is limited. Absent if it applies to all.
        package var listeners: [String]?
        /// The consumers and groups to which the route is limited. Absent if there is no such limit.
        package var consumers: [String]?
        /// The other keys that are in effect, such as `cache`, without their values. Absent if there are none.
        package var features: [String]?
        /// The weight of each of `upstreams`. Absent unless the action is `split`.
        package var weights: [Int]?
        /// The number of requests on the responding node since the route was added or the node started.
        package var requests: UInt64
        /// The current rates of the whole cluster. Absent unless the route is among the busiest.
        package var traffic: LiveDocument.Route?

        init(_ route: Route, requests: [String: UInt64], traffic: [String: LiveDocument.Route]) {
            (name, part) = (route.label, route.part)
            (hosts, paths, exact) = (route.hosts.map(\.description), route.paths, route.pathType == .exact)
            conditions = route.match == .all ? nil : route.match.description
            action =
                switch route.action {
                case .upstream: "upstream"
                case .split: "split"
                case .redirect: "redirect"
                case .respond: "respond"
                case .files: "files"
                }
            (upstreams, policies) = (route.upstreams, route.policyNames)
            (auth, rateLimits) = (route.behavior.auth.map(\.description), route.behavior.rateLimits)
            let keys = route.behavior.featureKeys
            features = keys.isEmpty ? nil : keys
            listeners = route.listeners.isEmpty ? nil : route.listeners
            consumers = route.behavior.consumers.isEmpty ? nil : route.behavior.consumers
            if case .split(let shares) = route.action { weights = shares.map(\.weight) }
            self.requests = requests[route.label] ?? 0
            self.traffic = traffic[route.label]
        }
    }

    package var revision: UInt64
    /// The routes of the main file and then of each part, in file order.
    package var routes: [Entry]
}
