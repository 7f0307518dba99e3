/// Lists the locations of a server in an order in which the first match is the one that nginx chooses.
struct NginxServer {
    let scope: NginxScope
    let upstreams: NginxUpstreams
    let draft: Draft
    /// A choice with an effect does not run its location's rules.
    private var choices: [(condition: Condition, location: NginxLocation, effect: Rule.Effect?)] = []

    private static let maxChoices = 20_000

    init(_ scope: NginxScope, _ upstreams: NginxUpstreams, _ draft: Draft) {
        (self.scope, self.upstreams, self.draft) = (scope, upstreams, draft)
        list(in: NginxLocation(scope: scope), when: .always, outerRegexes: [])
    }

    var rules: [Rule] {
        let jumps = choices.map { Rule($1.scope.block, if: $0, $2 ?? .jump($1.rules(in: self))) }
        let requiresCertificate = scope.last("ssl_verify_client")?.value == "on"
        let certificate =
            requiresCertificate ? [Rule(scope.block, .edit { $0.settings["clientSubjects"] = .list(["*"]) })] : []
        return certificate + NginxRewrites(scope: scope).rules(then: jumps)
    }

    /// The location that a request for the path would get.
    func location(for path: String) -> NginxScope? {
        let match = Match(listeners: [""], path: PathLiteral(path, isExact: true))
        return choices.first { draft.compiler.holds($0.condition, in: match) }?.location.scope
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
        }
        choices.append((outer, parent, nil))
    }

    /// nginx adds the final slash of a location that has a backend.
    private mutating func addSlashRedirects(for locations: [NginxLocation], when outer: Condition) {
        let paths = Set(locations.map(\.path))
        for location in locations where location.path.count > 1 && !paths.contains(location.path.withoutFinalSlash) {
            guard !location.scope.block.all("proxy_pass", "fastcgi_pass", "grpc_pass").isEmpty else { continue }
            let redirect = NginxRewrites(scope: location.scope).redirect(to: "\(location.path){query}", status: 301)
            let effect = location.scope.last("internal") == nil ? redirect : .respond(404)
            choices.append((.all([outer, .path(location.path.withoutFinalSlash, isExact: true)]), location, effect))
        }
    }
}
