import Model

/// The access rules of a grant's required policies. Each is a further check, so requiring one never admits anybody.
/// A key that can refuse a request belongs here, because `RequiredPolicies` lets all others replace the route's value.
struct RequiredAccess {
    private static let listKeys: Set<String> = ["allow", "deny", "consumers", "clientSubjects"]
    static let keys: Set<String> = listKeys.union(["auth", "rateLimits", "pathReadings", "limits"])

    /// A route keeps only the methods that are in each of these lists.
    private let authLists: [JSON5Value]
    /// A route without lists of its own takes these, so that the rules for valid routes see that it is restricted.
    private let identityLists: [JSON5Member]
    private let rateLimits: JSON5Value?
    private let pathReadings: JSON5Value?
    /// The `limits` objects that set `bodyBytes`.
    private let bodyLimits: [JSON5Value]

    init(_ scope: PartScope) {
        func lists(_ key: String) -> [JSON5Value] {
            scope.requiredPolicies.compactMap { $0[key] }.filter { !$0.listElements.isEmpty }
        }
        func union(_ key: String) -> JSON5Value? {
            lists(key).reduce(nil) { (joined: JSON5Value?, list) in joined?.joined(with: list) ?? list }
        }
        authLists = scope.requiredPolicies.compactMap { policy in Self.auth(of: policy, scope.shared) }
        (rateLimits, pathReadings) = (union("rateLimits"), union("pathReadings"))
        bodyLimits = scope.requiredPolicies.compactMap { $0["limits"] }.filter { $0["bodyBytes"] != nil }
        identityLists = ["consumers", "clientSubjects"].compactMap { key in
            lists(key).first.map { JSON5Member(implied: key, $0) }
        }
    }

    /// Other credentials would change who the consumer is, so a policy about consumers implies the default `auth`.
    private static func auth(of policy: JSON5Value, _ shared: SharedPartSettings) -> JSON5Value? {
        if let auth = policy["auth"], !auth.listElements.isEmpty { return auth }
        let limits = policy["rateLimits"]?.listElements.compactMap(\.string) ?? []
        let hasPlan = shared.base.rateLimits.contains { limits.contains($0.name) && !$0.consumers.isEmpty }
        guard hasPlan || policy["consumers"]?.listElements.isEmpty == false else { return nil }
        return shared.defaults.first { $0.key == "auth" && !$0.value.listElements.isEmpty }?.value
    }

    /// Returns the lists that every route of the part checks besides its own.
    static func lists(in scope: PartScope, _ reader: SchemaReadingContext) -> [AccessLists] {
        var scratchReader = reader
        return scope.requiredPolicies.compactMap { policy in
            var lists = policy
            lists.content = .object(listKeys.compactMap(policy.member))
            let settings = InheritableRouteSettings.defaultsSchema.read(lists, &scratchReader)
            return settings.map { AccessLists(of: $0.behavior) }
        }.filter { !$0.isEmpty }
    }

    /// Warns of routes whose lists have no client in common with the required ones.
    static func warnOfLockOuts(in routes: [Route], of file: JSON5Value, _ reader: inout SchemaReadingContext) {
        var verdicts: [[AccessLists]: Bool] = [:]
        for (index, (route, node)) in zip(routes, file["routes"]?.listElements ?? []).enumerated()
        where !route.behavior.requiredLists.isEmpty {
            let lists: [AccessLists] = route.behavior.accessLists
            let isLockedOut: Bool = verdicts[lists] ?? lists.contains { one in lists.contains(where: one.isShutOut) }
            verdicts[lists] = isLockedOut
            guard isLockedOut else { continue }
            reader.inside(key: "routes") { reader in
                reader.inside(index: index) { reader in
                    reader.warnOfLockOut(
                        at: node.offset,
                        "admits nobody, because no client passes both the route and each required policy",
                        "set allow: [] or consumers: [] on the route, so that the policies alone decide")
                }
            }
        }
    }

    func enforce(on members: [JSON5Member], of route: JSON5Value, _ reader: inout SchemaReadingContext) -> [JSON5Member]
    {
        func own(_ key: String) -> JSON5Value? { members.first { $0.key == key }?.value }
        let combined: KeyValuePairs<String, JSON5Value?> = [
            "rateLimits": rateLimits(with: own("rateLimits"), reader),
            // A route without this key checks all readings already.
            "pathReadings": own("pathReadings").flatMap { readings in pathReadings?.joined(with: readings) },
            "limits": lowestBodyLimit(with: own("limits"), reader),
        ]
        let overrides = combined.compactMap { key, value in value.map { JSON5Member(implied: key, $0) } }
        return restrictIdentities(in: RouteInheritance.merged(overrides, over: members), of: route, &reader)
    }

    private func rateLimits(with own: JSON5Value?, _ reader: SchemaReadingContext) -> JSON5Value? {
        guard let own, var joined = rateLimits?.joined(with: own) else { return rateLimits }
        let listed = joined.listElements
        // The part's limits differ from the main file's of the same name.
        let ownNames = reader.part?.ownNames["rateLimits[].name"] ?? []
        let namesakes = own.listElements.filter { name in
            !name.isInherited && ownNames.contains(name.string ?? "") && !listed.contains(name)
        }
        // A stored part must keep the limits that it had, so namesakes fill a short list only up to its former maximum.
        let isLegacy = listed.count <= GatewayLimits.legacyRateLimitsPerRoute
        let limit = isLegacy ? GatewayLimits.legacyRateLimitsPerRoute : GatewayLimits.rateLimitsPerRoute
        joined.content = .array(listed + namesakes.prefix(max(limit - listed.count, 0)))
        return joined
    }

    /// Returns nil if the limit of all clients is the lowest.
    private func lowestBodyLimit(with own: JSON5Value?, _ reader: SchemaReadingContext) -> JSON5Value? {
        if bodyLimits.isEmpty { return nil }
        var scratchReader = reader
        func bytes(_ limits: JSON5Value) -> Int {
            limits["bodyBytes"].flatMap { size in Schema<Int>.bodyLimit.read(size, &scratchReader) } ?? .max
        }
        if own?["bodyBytes"] == nil, let limit = reader.part?.scope.shared.base.clients.limits.bodyBytes,
            bodyLimits.allSatisfy({ limits in bytes(limits) > limit })
        {
            return nil
        }
        return ([own].compactMap(\.self) + bodyLimits).min { one, other in bytes(one) < bytes(other) }
    }

    private func restrictIdentities(
        in members: [JSON5Member], of route: JSON5Value, _ reader: inout SchemaReadingContext
    ) -> [JSON5Member] {
        func ownList(_ key: String) -> JSON5Value? {
            members.first { $0.key == key && !$0.value.listElements.isEmpty }?.value
        }
        let result = RouteInheritance.merged(identityLists.filter { ownList($0.key) == nil }, over: members)
        guard var auth = authLists.first else {
            if identityLists.contains(where: { $0.key == "consumers" }) {
                reader.report(
                    at: route.offset,
                    "a required policy has consumers but no auth, so a part could choose who counts as one",
                    "have auth added to that policy or to routeDefaults in the main file")
            }
            return result
        }
        let others = authLists.dropFirst() + [ownList("auth")].compactMap(\.self)
        let common = auth.listElements.filter { method in
            others.allSatisfy { list in list.listElements.contains { $0.string == method.string } }
        }
        guard common.isEmpty else {
            auth.content = .array(common)
            return RouteInheritance.merged([JSON5Member(implied: "auth", auth)], over: result)
        }
        reader.warnOfLockOut(
            at: route.offset,
            "admits nobody, because no auth method suits both the route and each required policy",
            "give their auth lists a method in common")
        let everybody = ["0.0.0.0/1", "128.0.0.0/1", "::/1", "8000::/1"].map {
            JSON5Value(content: .string($0), offset: route.offset, end: route.end)
        }
        let deny = JSON5Value(content: .array(everybody), offset: route.offset, end: route.end)
        return RouteInheritance.merged(
            [JSON5Member(implied: "deny", deny), JSON5Member(implied: "auth", auth)],
            over: result.filter { $0.key != "allow" })
    }
}

extension JSON5Value {
    /// Returns this list, followed by the elements of `other` that it lacks.
    func joined(with other: JSON5Value) -> JSON5Value {
        let listed = Set(listElements.map(\.jsonText))
        let added = other.listElements.filter { element in !listed.contains(element.jsonText) }
        return JSON5Value(content: .array(listElements + added), offset: offset, end: end)
    }
}
