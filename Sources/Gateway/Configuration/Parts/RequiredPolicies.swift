import HTTP
import Model

/// The settings that a grant imposes on every route of its part. They are applied to a route's source, after
/// `RouteInheritance` has merged the other settings into it.
struct RequiredPolicies {
    private let settings: [JSON5Member]
    private let access: RequiredAccess
    /// The lowercase names of the headers that a route cannot edit, by the key of its edits. A name may end with `*`.
    private let lockedHeaders: [String: [String]]
    private let locksSecurityHeaders: Bool

    /// The lowercase values that protect at least as well as those of `securityHeaders`, by the header's name.
    private static let strictValues: [String: Set<String>] = [
        "x-content-type-options": ["nosniff"], "x-frame-options": ["sameorigin", "deny"],
        "referrer-policy": ["strict-origin-when-cross-origin", "strict-origin", "same-origin", "no-referrer"],
    ]

    /// Returns nil if the part has no required policies.
    init?(_ scope: PartScope) {
        if scope.requiredPolicies.isEmpty { return nil }
        var settings: [JSON5Member] = []
        for case .object(let members) in scope.requiredPolicies.map(\.content) {
            settings = Self.merged(
                settings, over: members.filter { $0.key != "name" && !RequiredAccess.keys.contains($0.key) })
        }
        func value(_ key: String) -> JSON5Value? { settings.first { $0.key == key }?.value }
        var responseHeaders = value("responseHeaders").map(Self.headerNames) ?? []
        locksSecurityHeaders = value("securityHeaders") != nil
        if value("cors") != nil { responseHeaders.append("access-control-*") }
        (self.settings, access) = (settings, RequiredAccess(scope))
        lockedHeaders = [
            "requestHeaders": value("requestHeaders").map(Self.headerNames) ?? [], "responseHeaders": responseHeaders,
        ]
    }

    /// Overridden settings get only a warning, so that a team's file cannot keep the main file from requiring a policy.
    func enforce(on members: [JSON5Member], of route: JSON5Value, _ reader: inout SchemaReadingContext) -> [JSON5Member]
    {
        let allowed = access.enforce(on: members, of: route, &reader).map { member in
            var member = member
            guard let names = lockedHeaders[member.key] else { return member }
            // A route's `remove: ["X-Admin-*"]` stops forged headers that the policy does not mention.
            let removals = member.key == "requestHeaders" ? member.value["remove"] : nil
            member.value = Self.removing(names, from: member.value)
            if member.key == "responseHeaders", locksSecurityHeaders {
                let names: [String] = RouteBehavior.securityHeaderLines.map { $0.name.lowercased() }
                member.value = Self.removing(names, except: Self.strictValues, from: member.value)
            }
            if let removals { member.value = member.value.setting("remove", to: removals.content) }
            return member
        }
        let applicable: [JSON5Member] = settings.compactMap { RouteInheritance.applicablePart(of: $0, to: route) }.map {
            setting in
            guard let own = members.first(where: { $0.key == setting.key })?.value else { return setting }
            var combined: JSON5Member = setting
            combined.value = Self.keepingProtections(of: own, in: setting, &reader)
            return combined
        }
        let result = Self.merged(applicable, over: allowed)
        for member in members where !member.value.isInherited {
            if Self.isKept(member.value, in: result.first { $0.key == member.key }?.value) { continue }
            reader.inside(key: member.key) {
                $0.warn(
                    at: member.value.offset, "a policy that the part's grant requires overrides this",
                    "remove it, or have parts[].requiredPolicies changed in the main file")
            }
        }
        return result
    }

    /// Returns the value of a required setting, with those of the route's protections that it would otherwise drop.
    private static func keepingProtections(
        of own: JSON5Value, in setting: JSON5Member, _ reader: inout SchemaReadingContext
    ) -> JSON5Value {
        let value: JSON5Value = setting.value
        switch setting.key {
        case "cache": return own.content == .boolean(false) ? own : value
        case "securityHeaders": return own.content == .boolean(true) && !own.isInherited ? own : value
        case "cors": return RequiredCORS(required: value).narrowed(by: own, &reader)
        case "accessLog":
            guard let hidden = own["hideQuery"], let joined = value["hideQuery"]?.joined(with: hidden) else {
                return value
            }
            return value.setting("hideQuery", to: joined.content)
        case "requestHeaders":
            // The route drops the client's value of these headers, and `add` would pass it on.
            let dropped: [String] = [own["set"], own["remove"]].compactMap(\.self).flatMap(RouteInheritance.headerNames)
            let added: [JSON5Member] = value["add"]?.members ?? []
            let replaced: [JSON5Member] = added.filter { dropped.contains($0.key.lowercased()) }
            if replaced.isEmpty { return value }
            let lines: [JSON5Member] = (value["set"]?.members ?? []) + replaced
            return value.setting("set", to: .object(lines))
                .setting("add", to: .object(added.filter { !dropped.contains($0.key.lowercased()) }))
        case _: return value
        }
    }

    /// `cors` is replaced as a whole, because any further key could loosen it.
    private static func merged(_ required: [JSON5Member], over members: [JSON5Member]) -> [JSON5Member] {
        let replacesCORS = required.contains { $0.key == "cors" }
        return RouteInheritance.merged(required, over: members.filter { $0.key != "cors" || !replacesCORS })
    }

    /// Returns the names in a set of header edits, including those for certain statuses.
    private static func headerNames(in edits: JSON5Value) -> [String] {
        edits.members.flatMap { member in
            member.key == "statuses"
                ? member.value.members.flatMap { headerNames(in: $0.value) }
                : RouteInheritance.headerNames(in: member.value)
        }
    }

    private static func removing(_ locked: [String], except values: [String: Set<String>] = [:], from edits: JSON5Value)
        -> JSON5Value
    {
        func isFree(_ name: String) -> Bool {
            let name = name.lowercased()
            return !locked.contains { covers($0, name) || covers(name, $0) }
        }
        func isExempt(_ line: JSON5Member) -> Bool {
            values[line.key.lowercased()]?.contains(line.value.string?.lowercased() ?? "") == true
        }
        return edits.mappingMembers { key, value in
            if key == "statuses" { return value.mappingMembers { removing(locked, except: values, from: $1) } }
            var value = value
            switch value.content {
            case .object(let lines): value.content = .object(lines.filter { isFree($0.key) || isExempt($0) })
            case .array, .string: value.content = .array(value.listElements.filter { isFree($0.string ?? "") })
            case .null, .boolean, .number: break
            }
            return value
        }
    }

    /// Some backends read `_` in a name as `-`.
    private static func covers(_ pattern: String, _ name: String) -> Bool {
        let (expected, name) = (pattern.utf8.map(\.cgiNormalized), name.utf8.map(\.cgiNormalized))
        return pattern.hasSuffix("*") ? name.starts(with: expected.dropLast()) : name == expected
    }

    /// Whether everything that `value` says is in `result`.
    private static func isKept(_ value: JSON5Value, in result: JSON5Value?) -> Bool {
        guard let result else { return false }
        switch (value.content, result.content) {
        case (.object(let members), .object): return members.allSatisfy { isKept($0.value, in: result[$0.key]) }
        case (.array(let elements), .array(let others)):
            if elements == others { return true }
            return elements.isEmpty == others.isEmpty
                && elements.allSatisfy { element in others.contains { $0.jsonText == element.jsonText } }
        case _: return result.offset == value.offset || value.jsonText == result.jsonText
        }
    }
}

extension JSON5Value {
    fileprivate var members: [JSON5Member] { if case .object(let members) = content { members } else { [] } }

    /// Returns an object with changed values, and anything else unchanged.
    fileprivate func mappingMembers(_ transform: (_ key: String, _ value: JSON5Value) -> JSON5Value) -> JSON5Value {
        guard case .object(var members) = content else { return self }
        for index in members.indices { members[index].value = transform(members[index].key, members[index].value) }
        return JSON5Value(content: .object(members), offset: offset, end: end)
    }
}
