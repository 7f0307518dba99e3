/// Lists the locations of a server in an order in which the first match is the one that nginx chooses.
struct NginxServer {
    private struct Choice {
        let condition: Condition
        let location: NginxLocation
        /// The handling that replaces the location's rules.
        var effect: Rule.Effect?
    }

    let scope: NginxScope
    let upstreams: NginxUpstreams
    let draft: Draft
    let hasBackends: Bool
    /// Whether all locations serve the files and scripts of the server's own root, or refuse requests.
    let servesOnlyItsRoot: Bool
    /// The ways in which nginx reads a path, if that matters. The gateway's others would refuse paths that nginx serves.
    let pathReadings: Setting?
    /// The directories that locations with `fastcgi_pass` name, the deepest first.
    private(set) var scriptDirectories: [String] = []
    /// The locations that have access rules of their own.
    private(set) var restrictedLocations: [NginxLocation] = []
    private var choices: [Choice] = []
    /// The locations to which a directive sends requests.
    private var redirectTargets: Set<ObjectIdentifier> = []

    private static let maxChoices = 20_000

    init(_ scope: NginxScope, _ upstreams: NginxUpstreams, _ draft: Draft) {
        self.scope = scope
        self.upstreams = upstreams
        self.draft = draft
        let lines = scope.blocks[0].all("deny", "auth_basic", "error_page") + scope.block.withDescendants
        hasBackends = lines.contains { $0.name.isOne(of: "proxy_pass fastcgi_pass grpc_pass") }
        servesOnlyItsRoot = !scope.block.all("location").flatMap(\.withDescendants).contains { line in
            line.name.isOne(of: "proxy_pass grpc_pass alias") || line.name == "return" && !Self.restrictsAccess(line)
        }
        pathReadings = lines.contains(where: Self.restrictsAccess) ? .texts(["slashes", "newline"]) : nil
        list(in: NginxLocation(scope: scope), when: .always, outerRegexes: [])
        let locations = choices.map(\.location).filter { $0.scope.block !== scope.block }
        scriptDirectories = locations.filter(\.runsScripts).flatMap(\.namedDirectories).distinct.sorted(by: >)
        restrictedLocations = locations.filter { $0.scope.block.withDescendants.contains(where: Self.restrictsAccess) }
        if lines.contains(where: { $0.name == "internal" }) {
            let paths = Set(lines.compactMap(Self.redirectTarget))
            redirectTargets = Set(paths.map { ObjectIdentifier(location(for: $0).scope.block) })
        }
    }

    var names: [String] { scope.block.all("server_name").flatMap(\.arguments).map { $0.lowercased() } }

    /// Whether no location restricts access, except as `internal` or for names that start with a dot.
    var restrictsOnlyInternalAndHiddenPaths: Bool {
        let outerLines = scope.all(["deny", "auth_basic"]) + scope.block.all("if").flatMap(\.children)
        if outerLines.contains(where: Self.restrictsAccess) { return false }
        return restrictedLocations.allSatisfy { location in
            let isHidden = location.expression.flatMap { try? SearchExpression($0).requires("/.") } == true
            let lines = location.scope.block.withDescendants.filter(Self.restrictsAccess)
            return isHidden || lines.allSatisfy { $0.name == "internal" }
        }
    }

    var rules: [Rule] {
        if !scope.block.all("return").isEmpty {
            for line in scope.block.all("location").flatMap(\.withDescendants) {
                line.drop("the server's `return` runs before any location")
            }
        }
        return NginxRewrites(location: NginxLocation(scope: scope), server: self).rules { _ in jumps }
    }

    private var jumps: [Rule] {
        let last = choices.firstIndex { holds($0.condition, for: PathLiteral("/")) } ?? choices.count - 1
        dropChoices(after: last)
        return choices[...last].map { choice in
            Rule(
                choice.location.scope.block, if: choice.condition,
                choice.effect ?? .jump(choice.location.rules(in: self)))
        }
    }

    /// Accounts for the locations that one for all paths, such as `^~ /`, hides.
    private func dropChoices(after last: Int) {
        let reachable: Set<ObjectIdentifier> = Set(choices[...last].map { ObjectIdentifier($0.location.scope.block) })
        for choice in choices[(last + 1)...] {
            choice.location.dropContent()
            let block: Directive = choice.location.scope.block
            guard block !== scope.block, !reachable.contains(ObjectIdentifier(block)) else { continue }
            for line in block.all("return", "rewrite", "if", "break", "limit_except").flatMap(\.withDescendants) {
                line.drop("nginx never chooses this location, because another one takes all paths")
            }
        }
    }

    /// Whether the condition holds for all requests with such a path.
    func holds(_ condition: Condition, for path: PathLiteral) -> Bool {
        draft.compiler.holds(condition, in: Match(listeners: [""], path: path))
    }

    /// The location that a request for the path would get.
    func location(for path: String) -> NginxLocation {
        let literal = PathLiteral(path, isExact: true)
        let choice = choices.first { path.hasPrefix($0.location.path) && holds($0.condition, for: literal) }
        return choice?.location ?? NginxLocation(scope: scope)
    }

    /// The location for all such paths, or nil if they may get several.
    func onlyLocation(for path: PathLiteral) -> NginxLocation? {
        guard let choice = choices.first(where: { !holds(.not($0.condition), for: path) }) else { return nil }
        return choice.effect == nil && holds(choice.condition, for: path) ? choice.location : nil
    }

    func namedLocation(_ name: String) -> NginxScope? {
        scope.block.all("location", withValue: name).first.map(scope.entering)
    }

    func redirectsInternally(to location: NginxLocation) -> Bool {
        redirectTargets.contains(ObjectIdentifier(location.scope.block))
    }

    /// The file that nginx sends after an internal redirect to the path, and the location that sends it.
    func page(at path: String) throws(Unsupported) -> (file: String, owner: NginxLocation) {
        let owner = location(for: path)
        guard path.hasPrefix("/"), !path.hasSuffix("/"), !path.contains(where: "$?".contains), !path.hasSuffix(".php"),
            !owner.hasBackend, owner.scope.block.all("return").isEmpty, !owner.refusesEveryone(in: self),
            let root = try NginxRoot(owner.scope)
        else { throw Unsupported("its fallback is no file; write a route with `files` and `upstream`") }
        return (root.file(for: path), owner)
    }

    private static func restrictsAccess(_ line: Directive) -> Bool {
        line.name.isOne(of: "deny auth_basic internal limit_req limit_conn")
            || line.name == "return" && Int(line.value) ?? 0 >= 400
    }

    /// The fixed start of the path to which a line sends requests.
    private static func redirectTarget(of line: Directive) -> String? {
        guard line.name.isOne(of: "try_files error_page rewrite auth_request mirror") else { return nil }
        let target = line.name == "rewrite" ? line.arguments.dropFirst().first : line.arguments.last
        return target.map { String($0.prefix { $0 != "?" && $0 != "$" }) }
    }

    /// nginx takes an exact location, or else looks within the longest prefix, then tries the regular expressions from the
    /// inside out, and only then settles for that prefix.
    private mutating func list(in parent: NginxLocation, when outer: Condition, outerRegexes: [NginxLocation]) {
        guard choices.count < Self.maxChoices else { return scope.block.fail("the server has too many locations") }
        let blocks = parent.scope.block.all("location").filter { !$0.value.hasPrefix("@") }
        let locations = blocks.converted { try NginxLocation(parsing: parent.scope.entering($0)) }
        let (exact, regexes) = (
            locations.filter { $0.modifier == "=" }, locations.filter { $0.modifier.hasPrefix("~") }
        )
        let prefixes = locations.filter(\.isPrefix).sorted { $0.path.count > $1.path.count }
        let special = prefixes.filter { $0.modifier == "^~" || !$0.scope.block.all("location").isEmpty }
        let isEarly = { (prefix: NginxLocation) in
            prefix.isPrefix && special.contains { prefix.path.hasPrefix($0.path) }
        }
        for location in exact { list(in: location, when: .all([outer, location.condition]), outerRegexes: []) }
        addSlashRedirects(for: exact + prefixes, when: outer)
        for location in prefixes.filter(isEarly) + regexes + outerRegexes + prefixes.filter({ !isEarly($0) }) {
            let later = isEarly(location) ? (location.modifier == "^~" ? [] : regexes) + outerRegexes : []
            list(in: location, when: .all([outer, location.condition]), outerRegexes: later)
            if let remainder = location.remainder {
                choices.append(Choice(condition: .all([outer, remainder.condition]), location: remainder))
            }
        }
        choices.append(Choice(condition: outer, location: parent))
    }

    /// nginx adds the final slash of a location that has a backend.
    private mutating func addSlashRedirects(for locations: [NginxLocation], when outer: Condition) {
        let paths = Set(locations.map(\.path))
        for location in locations where location.path.count > 1 && !paths.contains(location.path.withoutFinalSlash) {
            guard location.hasBackend else { continue }
            let redirect = NginxResponses(location: location, server: self).redirect(
                to: "\(location.path){query}", status: 301)
            let effect = location.scope.last("internal") == nil ? redirect : .respond(404)
            let bare = Condition.path(location.path.withoutFinalSlash, isExact: true)
            choices.append(Choice(condition: .all([outer, bare]), location: location, effect: effect))
        }
    }
}
