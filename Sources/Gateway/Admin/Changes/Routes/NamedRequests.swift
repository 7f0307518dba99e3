import Model

/// The requests of one or more routes that a change treats alike, as the subject of a sentence.
struct NamedRequests: CustomStringConvertible {
    private static let maxNames: Int = 10

    /// The requests that stand for all.
    let key: RouteKey
    private let keys: [RouteKey]

    init(_ keys: [RouteKey]) { (key, self.keys) = (keys[0], keys) }

    /// Leaves the name out, so that what is said about different requests can be compared.
    init(anonymous key: RouteKey) { (self.key, keys) = (key, []) }

    var description: String { Self.list(keys, as: \.description) }

    /// The names, each with "host" or "route".
    var subject: String { Self.list(keys, as: \.subject) }

    private static func list(_ keys: [RouteKey], as name: (RouteKey) -> String) -> String {
        let shown: String = keys.prefix(maxNames).map(name).joined(separator: ", ")
        return keys.count > maxNames ? "\(shown) and \(keys.count - maxNames) more" : shown
    }
}

extension RouteKey {
    var subject: String { host != .any && path == "/" && !isExact && match == .all ? "host \(host)" : "route \(self)" }
}
