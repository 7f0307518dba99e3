import HTTP
import Posix

/// The target, access rules and header changes of a route.
struct Action: Equatable {
    /// The keys that do not depend on the route's path.
    var settings = Members()
    var pathChange: PathChange?
    /// The prefix of the path that `{rest}` in a redirect follows, or that the root of the files stands for.
    var base: String?
    var requestHeaders = HeaderChanges()
    var responseHeaders = HeaderChanges()
    var access = AccessList()

    var refuses: Bool { if case .number(400...) = settings["respond", "status"] { true } else { false } }
    var restrictsAccess: Bool { refuses || access != AccessList() || settings["auth"] != nil }
    var isForbidden: Bool { settings["respond"] == ["status": 403] }

    mutating func requirePassword(of group: String) {
        settings += ["auth": "basic", "consumers": .texts(["group:\(group)"])]
        // The gateway removes the password that it has checked, whereas the originals let the backend see it.
        if !requestHeaders.contains("Authorization") {
            requestHeaders.apply(.set, "Authorization", "{header}[Authorization]")
        }
    }
}

/// A change of the path that backends get.
struct PathChange: Equatable {
    /// The prefix to replace, or nil for the whole path.
    let prefix: String?
    let replacement: String
    /// The requests whose path changes.
    var condition: Condition { prefix.map(Self.segments) ?? .always }

    init(prefix: String?, replacement: String) throws(Unsupported) {
        let joinsSegments = prefix?.hasSuffix("/") == true && !replacement.hasSuffix("/") && !replacement.isEmpty
        guard prefix?.first ?? "/" == "/", !joinsSegments else { throw .rewrite }
        (self.prefix, self.replacement) = (prefix, replacement)
    }

    /// The paths below a prefix, in whole segments, because only those can be rewritten.
    static func segments(_ prefix: String) -> Condition {
        prefix.hasSuffix("/") || prefix.isEmpty
            ? .path(prefix) : .any([.path(prefix, isExact: true), .path(prefix + "/")])
    }

    /// Recognises an expression such as `^/api/(.*)`, and returns its prefix and the number of the group for the rest.
    static func capture(in source: String, isDecoded: Bool) throws(Unsupported) -> (prefix: String, group: Int)? {
        typealias Node = SearchExpression.Node
        let nodes = try SearchExpression(source, isDecoded: isDecoded).nodes.filter { $0 != .start && $0 != .end }
        let (prefix, tail) = SearchExpression.leadingText(of: nodes)
        let (slash, rest) = (Node.literal(.slash), Node.group([[.anything]], isCapturing: true))
        let below = Node.group([[slash, .anything]], isCapturing: true)
        return switch tail {
        case [rest], [.repeated(slash, quantifier: "?"), rest], [below], [.repeated(below, quantifier: "?")]:
            (prefix, 1)
        case [.repeated(.group([[slash]], isCapturing: true), quantifier: "?"), rest]: (prefix, 2)
        default: nil
        }
    }
}

struct HeaderChanges: Equatable {
    enum Change: String { case set, add, remove }

    private struct Entry: Equatable {
        let name: String
        let change: Change
        let value: Setting
        var skipsErrors: Bool = false
    }

    private var entries: [Entry] = []

    var forErrors: HeaderChanges {
        var changes = self
        changes.entries.removeAll { $0.skipsErrors || $0.change == .remove }
        return changes
    }

    func contains(_ name: String) -> Bool { entries.contains { $0.name.lowercased() == name.lowercased() } }

    mutating func remove(_ name: String) -> Setting? {
        entries.firstIndex { $0.name.lowercased() == name }.map { entries.remove(at: $0).value }
    }

    /// A route names each header once, so the changes of one header are combined.
    mutating func apply(_ change: Change, _ name: String, _ value: Setting = "", skipsErrors: Bool = false) {
        var new = Entry(name: name, change: change, value: value, skipsErrors: skipsErrors)
        if let index = entries.firstIndex(where: { $0.name.lowercased() == name.lowercased() }) {
            let old = entries[index]
            if change == .add, old.change == .remove {
                new = Entry(name: name, change: .set, value: value)
            } else if change == .add, case .text(let first) = old.value, case .text(let second) = value,
                name.lowercased() != "set-cookie"
            {
                new = Entry(name: name, change: old.change, value: .text("\(first), \(second)"))
            } else if change == .add {
                // The gateway's validation then reports the header.
                return entries.append(new)
            }
            new.skipsErrors = skipsErrors && old.skipsErrors
            entries.remove(at: index)
        }
        entries.append(new)
    }

    var value: Setting? {
        var members = Self.members(entries.filter { !$0.skipsErrors })
        members["statuses", "200-399"] = Self.members(entries.filter(\.skipsErrors)).unlessEmpty
        return members.unlessEmpty
    }

    private static func members(_ entries: [Entry]) -> Members {
        var members = Members()
        for change in [Change.set, .add] {
            members[change.rawValue] =
                Members(entries.filter { $0.change == change }.map { ($0.name, $0.value) }).unlessEmpty
        }
        members["remove"] = .texts(entries.filter { $0.change == .remove }.map(\.name))
        return members
    }
}

/// Rules for client addresses. The first that matches decides, and other clients are admitted.
struct AccessList: Equatable {
    static let maxNetworks = 256

    private var allowed: [IPNetwork] = []
    private var denied: [IPNetwork] = []
    private var deniesOthers = false

    init() {}

    init(only networks: [IPNetwork]) { (allowed, deniesOthers) = (networks, true) }

    var count: Int { allowed.count + denied.count }

    /// In the gateway the most specific network wins, so those that the new rule hides are removed.
    mutating func prepend(_ networks: [IPNetwork], allows: Bool) {
        let isHidden = { (other: IPNetwork) in networks.contains { $0.contains(other) } }
        allowed = (allows ? networks : []) + allowed.filter { !isHidden($0) }
        denied = (allows ? [] : networks) + denied.filter { !isHidden($0) }
    }

    var members: Members {
        var (allow, deny) = (allowed.map(\.description), denied.map(\.description))
        let everyone = IPNetwork.everyone.map(\.description)
        if deniesOthers, allow.isEmpty { deny = everyone }
        if !deniesOthers {
            allow = deny.isEmpty || allow.isEmpty ? [] : allow + everyone.filter { !(allow + deny).contains($0) }
        }
        return ["allow": .texts(allow), "deny": .texts(deny)]
    }
}
