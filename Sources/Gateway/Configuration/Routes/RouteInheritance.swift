import HTTP
import Model
import Posix

/// Merges the `policies` and `routeDefaults` of a gateway file into its routes before the schema reads them. Every
/// value is thus validated where it takes effect, and messages name the line that it came from.
///
/// A route overrides its policies, which override the defaults. The policies that a part's grant requires come last
/// (`RequiredPolicies`). Objects are merged key by key, and headers one by one.
/// Only `deny` adds to what is inherited, so that denying one network never admits another.
struct RouteInheritance {
    private var policies: [String: JSON5Value] = [:]
    private var defaults: [JSON5Member] = []
    private var required: RequiredPolicies?

    /// Returns the gateway file with the settings of `routeDefaults` and of the named `policies` merged into each route
    /// that inherits them.
    static func resolve(_ file: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard case .object(var members) = file.content, let routes = members.firstIndex(where: { $0.key == "routes" }),
            case .array(let elements) = members[routes].value.content
        else { return file }
        reader.routes.allParameters = Set(elements.flatMap(\.pathParameters))
        let inheritance = RouteInheritance(file, reader)
        let resolved = elements.enumerated().map { index, route in
            reader.inside(key: "routes") { reader in
                reader.inside(index: index) { inheritance.resolve(route, &$0) }
            }
        }
        members[routes].value.content = .array(resolved)
        return JSON5Value(content: .object(members), offset: file.offset, end: file.end)
    }

    /// Collects the gateway file's valid `policies` and `routeDefaults`. Invalid ones are skipped, so that they are
    /// reported once at their definition rather than for each route.
    private init(_ file: JSON5Value, _ reader: SchemaReadingContext) {
        if let scope = reader.part?.scope {
            (policies, defaults, required) = (scope.policies, scope.shared.defaults, RequiredPolicies(scope))
        }
        if case .array(let elements)? = file.member("policies")?.value.content {
            for policy in elements {
                guard case .string(let name)? = policy.member("name")?.value.content else { continue }
                var scratchReader = reader
                if InheritableRouteSettings.policySchema.read(policy, &scratchReader) != nil { policies[name] = policy }
            }
        }
        if let defaults = file.member("routeDefaults")?.value, case .object(let members) = defaults.content {
            var scratchReader = reader
            if InheritableRouteSettings.defaultsSchema.read(defaults, &scratchReader) != nil { self.defaults = members }
        }
    }

    private func resolve(_ route: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard case .object(let routeMembers) = route.content else { return route }
        // Below level 6, a route without a backend cannot have the key at all.
        if route.member("requestHeaders") != nil, !Self.applies("requestHeaders", to: route) {
            reader.requireLevel(.sixth)
        }
        var inherited: [JSON5Member] = []
        for (name, node) in policyNames(of: route) {
            guard let policy = policies[name], case .object(let members) = policy.content else { continue }
            let settings = members.filter { $0.key != "name" }
            if let key = Self.firstConflict(inherited, settings) {
                reader.inside(key: "policies") {
                    $0.report(
                        at: node.offset, "\(quoted(name)) sets \(key), but another policy of this route does too",
                        "set it in one of them, or in the route")
                }
            }
            inherited = Self.merged(inherited, over: settings)
        }
        if required == nil { Self.refuseEmptyAllowLists(of: route, in: [routeMembers, inherited, defaults], &reader) }
        let denyLists = [routeMembers, inherited, defaults].compactMap { level in
            level.first { $0.key == "deny" }?.value
        }
        .prefix { list in !list.listElements.isEmpty }
        if denyLists.count > 1 { reader.routes.inheritedDenyLists[route.offset] = Array(denyLists.dropFirst()) }
        inherited = Self.merged(inherited, over: defaults).compactMap { Self.applicablePart(of: $0, to: route) }
        if inherited.isEmpty, required == nil { return route }
        var members = Self.merged(routeMembers, over: inherited)
        if let required { members = required.enforce(on: members, of: route, &reader) }
        return JSON5Value(content: .object(members), offset: route.offset, end: route.end)
    }

    /// An empty list lifts an inherited one. Without that, it is a list whose last entry was removed, unless it
    /// is `consumers` beside `auth: []`, which says that the route is open whatever it inherits.
    private static func refuseEmptyAllowLists(
        of route: JSON5Value, in levels: [[JSON5Member]], _ reader: inout SchemaReadingContext
    ) {
        let isDeclaredOpen: Bool = route["auth"]?.elements?.isEmpty == true
        for key in ["allow", "consumers", "clientSubjects"] where key != "consumers" || !isDeclaredOpen {
            let lists: [JSON5Value] = levels.compactMap { level in level.first { $0.key == key }?.value }
            guard let own = lists.first, !own.isInherited, lists.allSatisfy({ $0.elements?.isEmpty == true }) else {
                continue
            }
            let place: String = ["host", "path"].compactMap { route[$0]?.listElements.first?.string }.joined()
            reader.inside(key: key) { reader in
                reader.report(
                    as: .unsafeSetting, at: own.offset, "an empty list restricts nobody on \(place)",
                    "remove \(key) if you mean that; to refuse everybody, use respond: { status: 403 }")
            }
        }
    }

    /// Returns what a route inherits of a setting. `requestHeaders.keep` counts even without a backend, because it decides
    /// what conditions, placeholders and rate limits see.
    static func applicablePart(of setting: JSON5Member, to route: JSON5Value) -> JSON5Member? {
        if applies(setting.key, to: route) { return setting }
        guard setting.key == "requestHeaders", let keep = setting.value.member("keep") else { return nil }
        var part: JSON5Member = setting
        part.value.content = .object([keep])
        return part
    }

    private static func applies(_ key: String, to route: JSON5Value) -> Bool {
        if route.member("redirect") != nil || route.member("respond") != nil,
            InheritableRouteSettings.backendOnlyKeys.contains(key)
        {
            return false
        }
        return route.member("files") == nil || route.member("upstream") != nil || route.member("split") != nil
            || !InheritableRouteSettings.keysUnusedByFiles.contains(key)
    }

    private func policyNames(of route: JSON5Value) -> [(name: String, source: JSON5Value)] {
        guard let value = route.member("policies")?.value else { return [] }
        let elements = if case .array(let elements) = value.content { elements } else { [value] }
        return elements.prefix(InheritableRouteSettings.maximumPolicies).compactMap { element in
            if case .string(let name) = element.content { (name, element) } else { nil }
        }
    }

    // MARK: Merging

    static func merged(_ overrides: [JSON5Member], over base: [JSON5Member]) -> [JSON5Member] {
        var result = overrides
        for member in base {
            guard let index = result.firstIndex(where: { $0.key == member.key }) else {
                result.append(member)
                continue
            }
            result[index].value = merged(result[index].value, over: member.value, of: member.key)
        }
        return result
    }

    private static func merged(_ overrides: JSON5Value, over base: JSON5Value, of key: String) -> JSON5Value {
        // Turning the log on must not reveal the parameters that a policy hides.
        if key == "accessLog", case .boolean(true) = overrides.content, case .object = base.content { return base }
        let overrides = expandShorthand(overrides, of: key)
        guard case .object(let routeMembers) = overrides.content,
            case .object(let others) = expandShorthand(base, of: key).content
        else {
            return overrides
        }
        let isHeaderEdits = key == "requestHeaders" || key == "responseHeaders"
        let members = isHeaderEdits ? mergedHeaders(routeMembers, over: others) : merged(routeMembers, over: others)
        return JSON5Value(content: .object(members), offset: overrides.offset, end: overrides.end)
    }

    /// Expands the string shorthand of `rewrite` to its object form. Other values are returned unchanged.
    private static func expandShorthand(_ value: JSON5Value, of key: String) -> JSON5Value {
        guard key == "rewrite", case .string = value.content else { return value }
        let prefix = JSON5Member(implied: "replacePrefix", value)
        return JSON5Value(content: .object([prefix]), offset: value.offset, end: value.end)
    }

    /// Merges two sets of header edits. If `overrides` mentions a header in any list, all edits of that header in
    /// `base` are dropped.
    private static func mergedHeaders(_ overrides: [JSON5Member], over base: [JSON5Member]) -> [JSON5Member] {
        let overriddenNames = Set(overrides.flatMap { headerNames(in: $0.value) })
        var result = overrides
        for var member in base {
            if member.key == "statuses", let index = result.firstIndex(where: { $0.key == member.key }) {
                result[index].value = mergedStatuses(result[index].value, over: member.value)
                continue
            }
            switch member.value.content {
            case .object(let lines):
                member.value.content = .object(lines.filter { !overriddenNames.contains($0.key.lowercased()) })
            case .array(let names):
                member.value.content = .array(
                    names.filter { Set(headerNames(in: $0)).isDisjoint(with: overriddenNames) })
            case .null, .boolean, .number, .string: break
            }
            guard let index = result.firstIndex(where: { $0.key == member.key }) else {
                result.append(member)
                continue
            }
            switch (result[index].value.content, member.value.content) {
            case (.object(let routeMembers), .object(let others)):
                result[index].value.content = .object(routeMembers + others)
            case (.array(let routeMembers), .array(let others)):
                result[index].value.content = .array(routeMembers + others)
            case (_, _): break
            }
        }
        return result
    }

    /// Merges the header edits of each status or range that both have.
    private static func mergedStatuses(_ overrides: JSON5Value, over base: JSON5Value) -> JSON5Value {
        guard case .object(var members) = overrides.content, case .object(let others) = base.content else {
            return overrides
        }
        for other in others {
            if let index = members.firstIndex(where: { $0.key == other.key }) {
                members[index].value = merged(members[index].value, over: other.value, of: "responseHeaders")
            } else {
                members.append(other)
            }
        }
        return JSON5Value(content: .object(members), offset: overrides.offset, end: overrides.end)
    }

    /// Returns the lowercase header names in the value of a header edit's `set`, `add`, `remove` or `keep` key.
    static func headerNames(in value: JSON5Value) -> [String] {
        switch value.content {
        case .object(let lines): lines.map { $0.key.lowercased() }
        case .array(let names): names.flatMap(headerNames)
        case .string(let name): [name.lowercased()]
        case .null, .boolean, .number: []
        }
    }

    /// Returns the dotted path of the first key that both objects set, or nil if there is none.
    private static func firstConflict(_ one: [JSON5Member], _ other: [JSON5Member]) -> String? {
        for member in one {
            guard let counterpart = other.first(where: { $0.key == member.key }) else { continue }
            guard case .object(let routeMembers) = expandShorthand(member.value, of: member.key).content,
                case .object(let others) = expandShorthand(counterpart.value, of: member.key).content
            else { return member.key }
            if let inner = firstConflict(routeMembers, others) { return "\(member.key).\(inner)" }
        }
        return nil
    }
}

extension Schema where Value == Route {
    /// The lists are checked one by one instead of being joined, so that all routes share a long one.
    var withInheritedDenyLists: Schema {
        Schema(shape, write: write) { node, reader in
            guard var route = read(node, &reader) else { return nil }
            for (level, source) in (reader.routes.inheritedDenyLists[node.offset] ?? []).enumerated() {
                // Each list has a key path of its own, because it may repeat the networks of another.
                let list: NetworkList? = reader.inside(key: "deny") { reader in
                    reader.inside(index: level) { reader in Schema<NetworkList>.networkList.read(source, &reader) }
                }
                guard let list else { return nil }
                if !route.behavior.allow.isEmpty, route.behavior.allow.allSatisfy(Set(list).contains) {
                    reader.warnOfLockOut(
                        at: node.offset,
                        "admits nobody, because the inherited deny has all of allow",
                        "give the route a policy with deny: []")
                }
                // The outermost list ends up in `deny`, where it is comparable with that of routes that add nothing.
                let inner = RouteBehavior(allow: route.behavior.allow, deny: route.behavior.deny)
                route.behavior.requiredLists.append(AccessLists(of: inner))
                route.behavior.deny = list
            }
            return route
        }
    }
}
