/// A setting that a route can inherit independently of its others: a whole key, or the change of one header.
struct RouteFragment: Hashable {
    /// The names of the nested members, starting with the route's key.
    private let path: [String]
    private let value: Setting

    /// The keys that may be shared, each with a word for the names of policies.
    private static let topics: [String: String] = [
        "requestHeaders": "request-headers", "responseHeaders": "headers", "timeouts": "timeouts", "retries": "retries",
        "retryPolicy": "retries", "buffering": "buffering", "limits": "limits", "rateLimits": "limits",
        "compression": "compression", "cache": "cache", "cors": "cors", "errors": "errors", "allow": "access",
        "deny": "access", "rewrite": "rewrite", "pathReadings": "paths",
    ]

    var topic: String { Self.topics[path[0], default: path[0]] }
    var isAccessRule: Bool { topic == "access" }

    /// A route inherits the fragment only if it has one of these keys.
    var targets: [String] {
        switch path[0] {
        case "timeouts", "retries", "retryPolicy", "requestHeaders", "buffering", "rewrite": ["upstream"]
        case "pathReadings": ["upstream", "files"]
        default: ["upstream", "files", "redirect", "respond"]
        }
    }

    var members: Members {
        let nested = path.dropFirst().reversed().reduce(value) { inner, name in [name: inner] }
        return [path[0]: nested]
    }

    static func all(in route: Members) -> [RouteFragment] {
        route.pairs.filter { topics[$0.name] != nil }.flatMap { key, value in
            // The new path and host say what a route is for, so they stay in it.
            if key == "rewrite" {
                return route[key, "locations"].map { [RouteFragment(path: [key, "locations"], value: $0)] } ?? []
            }
            guard key.hasSuffix("Headers"), let edits = route.object(key), namesEachHeaderOnce(edits) else {
                return [RouteFragment(path: [key], value: value)]
            }
            return fragments(of: edits, below: key)
        }
    }

    static func joined(_ fragments: [RouteFragment]) -> Members { fragments.map(\.members).reduce(Members(), +) }

    func remove(from route: inout Members) { route = Self.removing(path[...], from: route) }

    private static func fragments(of edits: Members, below key: String) -> [RouteFragment] {
        edits.pairs.flatMap { change, value in
            guard change.isOne(of: "set add"), let headers = edits.object(change) else {
                return [RouteFragment(path: [key, change], value: value)]
            }
            return headers.pairs.map { header in RouteFragment(path: [key, change, header.name], value: header.value) }
        }
    }

    /// Inheritance would silently drop one of two changes, which the validation has to refuse instead.
    private static func namesEachHeaderOnce(_ edits: Members) -> Bool {
        let changed = ["set", "add"].compactMap(edits.object).flatMap(\.pairs).map(\.name)
        let names = (changed + (edits["remove"]?.allTexts ?? [])).map { $0.lowercased() }
        return Set(names).count == names.count
    }

    private static func removing(_ path: ArraySlice<String>, from object: Members) -> Members {
        guard let name = path.first else { return Members() }
        var object = object
        object[name] = removing(path.dropFirst(), from: object.object(name) ?? Members()).unlessEmpty
        return object
    }
}
