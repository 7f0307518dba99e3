import HTTP
import Posix

/// Writes a draft as a gateway file.
struct GatewayFileWriter {
    /// A key that no gateway file may have, so that the file is refused until somebody has removed it.
    static let marker = "unconverted"

    private var settings: Members
    private let lists: [(key: String, entries: [Entry])]

    init(_ draft: Draft, sharesSettings: Bool) {
        let httpListeners = draft.listeners.count { $0.value["forwardTo"] == nil }
        // Beside client certificates, a route that several listeners serve has to say so.
        let needsListeners: Bool =
            httpListeners > 1 && draft.listeners.contains { $0.value["tls", "clientCertificates"] != nil }
        let routes = RouteOrder.arrange(draft.routes).map { route, path, priority in
            var match = route.match
            match.hosts = match.hosts ?? match.listeners.first.flatMap { draft.defaultHosts[$0] }
            var value = Self.selection(
                match, path, namesListeners: needsListeners || route.match.listeners.count < httpListeners)
            value["priority"] = priority == 0 ? nil : .number(priority)
            value += Self.behavior(of: route, at: path)
            return Entry(value: value, sources: [route.source])
        }
        var shared = SharedSettings(routes: routes)
        if sharesSettings { shared.extract() }
        settings = draft.settings
        settings["routeDefaults"] = shared.defaults.unlessEmpty
        lists = [
            ("virtualAddresses", draft.addresses), ("listeners", draft.listeners),
            ("rateLimits", draft.rateLimits), ("policies", shared.policies), ("routes", shared.routes),
            ("upstreams", draft.upstreams),
        ].filter { !$1.isEmpty }
    }

    /// Returns the text, and the source of the entry on each of its lines.
    ///
    /// - Parameter directives: Those of them that are unconverted are marked in the nearest entry.
    func text(heading: [String], marking directives: [Directive]) -> (text: String, sources: [Directive?]) {
        var marks = marks(in: directives)
        var (lines, sources): ([String], [Directive?]) = ([], [])
        func append(_ text: String, from source: Directive? = nil) {
            lines.append(text)
            sources += repeatElement(source, count: text.utf8.count { $0 == .lineFeed } + 1)
        }
        for line in heading { append("// \(Setting.comment(line))") }
        append("{")
        var settings = settings
        settings[Self.marker] = .texts(marks[nil] ?? [])
        for (key, value) in settings.pairs {
            append("  \(key): \(value.written(column: key.count + 4, indent: "  ")),")
        }
        for (key, entries) in lists {
            append("  \(key): [")
            for (index, entry) in entries.enumerated() {
                // A policy stands for many lines, which its routes cite and mark.
                if key == "policies" {
                    append(
                        "    \(Setting.object(entry.value).written(column: 4, indent: "    ")),", from: entry.sources[0]
                    )
                    continue
                }
                var (value, source) = (entry.value, entry.sources[0])
                value[Self.marker] = .texts(
                    entry.sources.flatMap { marks.removeValue(forKey: ObjectIdentifier($0)) ?? [] })
                if index == 0 || entries[index - 1].sources[0] !== source {
                    let isNamed =
                        source.name.isOne(of: "location backend listen frontend upstream vrrp_instance vrrp_script")
                        && !source.children.isEmpty
                    append(
                        "    // "
                            + Setting.comment(
                                ([source.line.description, source.name] + (isNamed ? source.arguments : [])).joined(
                                    separator: " ")))
                }
                let isBareAddress = value.pairs.count == 1 && value["address"] != nil
                append(
                    "    \((isBareAddress ? value.pairs[0].value : .object(value)).written(column: 4, indent: "    ")),",
                    from: source)
            }
            append("  ],")
        }
        return (lines.joined(separator: "\n") + "\n}\n", sources)
    }

    private func marks(in directives: [Directive]) -> [ObjectIdentifier?: [String]] {
        let owners = Set(lists.lazy.flatMap(\.entries).flatMap(\.sources).map(ObjectIdentifier.init))
        var marks: [ObjectIdentifier?: [String]] = [:]
        func visit(_ directive: Directive, owner: ObjectIdentifier?) {
            let owner = owners.contains(ObjectIdentifier(directive)) ? ObjectIdentifier(directive) : owner
            if directive.outcome == .unconverted {
                marks[owner, default: []] += directive.notes.map {
                    "\(directive.line): \(printable(directive.name)): \($0)"
                }
            }
            for child in directive.children { visit(child, owner: owner) }
        }
        for directive in directives { visit(directive, owner: nil) }
        return marks
    }

    private static func selection(_ match: Match, _ path: RoutePath, namesListeners: Bool) -> Members {
        var conditions: Members = [
            "path": path.regex.map { ["regex": .text($0)] },
            "methods": .texts(match.methods?.sorted() ?? []),
            "clients": .texts(match.clients?.map(\.description) ?? []),
        ]
        for (field, test) in match.fields.sorted(by: {
            ($0.key.kind.rawValue, $0.key.name) < ($1.key.kind.rawValue, $1.key.name)
        }) {
            conditions[field.kind.rawValue, field.name] =
                switch test {
                case .present: true
                case .equal(let text): .text(text)
                case .secret(let name): .secret(name: name)
                case .pattern(let pattern): ["regex": .text(pattern.caseSensitiveSource)]
                }
        }
        return [
            "listeners": namesListeners ? .texts(match.listeners.sorted()) : nil,
            "host": match.hosts.flatMap { $0.count == 1 ? .text($0[0]) : .texts($0) },
            "path": .text(path.path), "pathType": path.isExact ? "exact" : nil,
            "caseSensitive": path.ignoresCase ? false : nil,
            "match": conditions.unlessEmpty,
        ]
    }

    /// The gateway translates responses by default only if it changes the request, and the originals never do.
    private static func completing(rewrite: Members) -> Setting? {
        guard ["path", "replacePrefix", "host"].contains(where: { rewrite[$0] != nil }) else {
            return Members(rewrite.pairs.filter { $0.value != false }.map { ($0.name, $0.value) }).unlessEmpty
        }
        return .object(rewrite + ["cookies": rewrite["cookies"] ?? false])
    }

    private static func behavior(of route: Route, at path: RoutePath) -> Members {
        let action = route.action
        var value = action.access.members + action.settings
        /// The part of the route's path that follows a shorter prefix.
        func below(_ prefix: String) -> String {
            let count = prefix.withoutFinalSlash.utf8.count
            if count > path.template.utf8.count {
                route.source.fail("its path cannot be rewritten; write the route by hand")
            }
            return String(word: path.template.utf8.dropFirst(count))
        }
        if let change = action.pathChange, value["upstream"] != nil {
            let joined = change.prefix.map { change.replacement.withoutFinalSlash + below($0) } ?? change.replacement
            let isWholePrefix = path.isExact && change.prefix == path.path
            let replacement = isWholePrefix ? change.replacement : joined
            value["rewrite", change.prefix == nil ? "path" : "replacePrefix"] = .text(
                replacement.isEmpty ? "/" : replacement)
        } else if action.pathChange != nil, value["redirect"] != nil {
            route.source.fail("it redirects a path that an earlier rule has changed; write the route by hand")
        }
        if case .text(let target) = value["redirect", "to"],
            target.contains("@") || Setup.isSensitive(String(target.drop { $0 != "?" }))
        {
            value["redirect", "to"] = "/"
            route.source.fail("the target may hold a password, so it is not copied; add it to `redirect`")
        }
        if case .text(let target) = value["redirect", "to"], let base = action.base {
            value["redirect", "to"] = .text(
                target.replacing("{rest}", with: below(base) + (path.isExact ? "" : "{rest}")))
        }
        if case .text(let root) = value["files", "root"] {
            if let base = action.base {
                value["files", "root"] = .text(root + below(base))
            } else if path.depth > 0 {
                value["files", "keepPath"] = true
            }
        }
        if value["upstream"] == nil {
            value["rewrite"] = nil
        } else {
            value["rewrite"] = value.object("rewrite").flatMap(completing)
            var headers = action.requestHeaders
            // Many frameworks obey this header, which the originals do not send by themselves.
            if value["rewrite", "replacePrefix"] != nil, path.depth > 0, !headers.contains("X-Forwarded-Prefix") {
                headers.apply(.remove, "X-Forwarded-Prefix")
            }
            value["requestHeaders"] = headers.value
        }
        value["responseHeaders"] = action.responseHeaders.value
        return value
    }
}
