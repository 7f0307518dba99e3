/// Translates `return`, `rewrite`, `if` and `break` in one block. They run before its access rules.
struct NginxRewrites {
    /// Gives the rules that follow, for the last `if` that has matched without ending the block.
    typealias Continuation = (_ branch: Directive?) -> [Rule]
    typealias BreakHandler = (PathChange, _ branch: Directive?) -> [Rule]

    /// An `if` that only changes settings.
    private struct Branch {
        let block: Directive
        let condition: Condition
    }

    let location: NginxLocation
    let server: NginxServer
    /// The known part of the path after an internal redirect. Routes see the client's path.
    var changedPath: PathLiteral?

    /// Each of them repeats the rules that follow.
    private static let maxBranches = 8
    private static let names = ["return", "rewrite", "if", "break"]

    private var block: Directive { location.scope.block }

    private var searchesForFiles: Bool {
        if !block.all("return").isEmpty { return false }
        if block.name == "server" { return server.servesOnlyItsRoot }
        return !location.hasBackend || !location.isProxy && (location.matchesOnlyScripts || changedPath != nil)
    }

    /// - Parameter onBreak: Serves the requests that `rewrite … break` has changed, in place of the block's own content.
    func rules(onBreak: BreakHandler? = nil, then next: Continuation) -> [Rule] {
        var rules: [Rule] = []
        var branches: [Branch] = []
        var remaining = block.all(Self.names)[...]
        // The location's own condition stands for such a line.
        if NginxScriptAllowlist(in: block) != nil { remaining.removeFirst().used() }
        defer { for line in remaining { line.drop("an earlier line ends the block") } }
        while let line = remaining.popFirst() {
            do throws(Unsupported) {
                switch line.name {
                case "return":
                    location.dropContent()
                    return rules + Self.choosing(among: branches) { response(to: line, in: $0) }
                case "rewrite":
                    rules += try self.rules(for: NginxRewrite(line), before: remaining, branches, onBreak)
                case "if":
                    rules += try self.rules(forIf: line, &branches)
                default:
                    line.used()
                    return rules + Self.choosing(among: branches, next)
                }
            } catch { line.fail("\(error)") }
        }
        return rules + Self.choosing(among: branches, next)
    }

    private static func choosing(among branches: [Branch], _ next: Continuation) -> [Rule] {
        branches.reversed().map { Rule($0.block, if: $0.condition, .jump(next($0.block))) } + next(nil)
    }

    private func response(to line: Directive, in branch: Directive?, captures: [String: String] = [:]) -> [Rule] {
        let responses = NginxResponses(location: location.entering(branch), server: server, captures: captures)
        if changedPath != nil, line.arguments.contains(where: { $0.contains("$uri") || $0.contains("$1") }) {
            line.fail("it uses a path that an earlier rule has changed; write its routes by hand")
        }
        return [line].converted(responses.rules(forReturn:)).first ?? [Rule(line, .respond(403))]
    }

    private func rules(forIf line: Directive, _ branches: inout [Branch]) throws(Unsupported) -> [Rule] {
        if NginxCondition.testsForMissingFile(line) {
            guard searchesForFiles else {
                throw Unsupported("it takes requests from other content than files; use `try_files` in a location")
            }
            // It is part of the search for files, which gives it a better outcome if it takes place.
            line.drop(Note.unused)
            return []
        }
        if NginxCondition.testsForMaintenance(line) {
            line.report(NginxFileSearch.maintenanceNote)
            return []
        }
        guard line.all("set").isEmpty else {
            throw Unsupported("variables that depend on requests are not converted; write routes with `match`")
        }
        let test = NginxCondition(line: line, server: server, isPathChanged: changedPath != nil)
        let cases = try test.cases()
        let condition = Condition.any(cases.map(\.condition))
        let lines = line.all(Self.names)
        if let first = lines.first, first.name == "return" {
            for other in lines { other.drop("an earlier line ends the block") }
            line.used()
            return cases.map {
                Rule(line, if: $0.condition, .jump(response(to: first, in: line, captures: $0.captures)))
            }
        }
        if lines.isEmpty || lines.map(\.name) == ["break"] && block.all(Self.names).last === line {
            guard branches.count < Self.maxBranches else { throw Unsupported("the block has too many of them") }
            lines.first?.used()
            branches.append(Branch(block: line.used(), condition: condition))
            return []
        }
        return try redirects(in: line).map { Rule($0.source, if: .all([condition, $0.condition]), $0.effect) }
    }

    private func redirects(in branch: Directive) throws(Unsupported) -> [Rule] {
        let unsupported = Unsupported("within `if`, only responses, redirects and settings are converted; use `match`")
        let inner = NginxRewrites(location: location.entering(branch), server: server, changedPath: changedPath)
        var rules: [Rule] = []
        for line in branch.all(Self.names) {
            guard line.name == "rewrite" else { throw unsupported }
            let rewrite = try NginxRewrite(line)
            guard rewrite.redirects else { throw unsupported }
            rules += try inner.rules(for: rewrite, before: [], [], nil)
            if try rewrite.matchesEverything(below: location.path) { break }
        }
        for line in branch.used().all(Self.names) { line.drop("an earlier line ends the block") }
        return rules
    }

    private func rules(
        for rewrite: NginxRewrite, before later: ArraySlice<Directive>, _ branches: [Branch], _ onBreak: BreakHandler?
    ) throws(Unsupported) -> [Rule] {
        let line = rewrite.line.used()
        if let changedPath {
            if server.holds(.not(rewrite.matched), for: changedPath) { return [] }
            throw Unsupported("it may match a path that an earlier rule has changed; write its routes by hand")
        }
        let isAnchored = line.value.hasPrefix("^")
        // Without an anchor, a prefix could be found later in the path too.
        if let capture = rewrite.capture, !isAnchored, !(location.path + "/").hasPrefix(capture.prefix) {
            guard rewrite.flag == .break else { throw .rewrite }
            line.report("it applies only at the start of the path")
        }
        let effect: Rule.Effect
        if rewrite.redirects {
            effect = try NginxResponses(location: location, server: server).redirect(by: rewrite)
        } else if block.name != "server",
            rewrite.flag == .break || rewrite.flag == .proceed && later.first?.name == "break"
        {
            let change = try rewrite.pathChange()
            let rules = Self.choosing(among: branches) { branch in
                onBreak?(change, branch)
                    ?? NginxContent(location: location, server: server, branch: branch).rules(
                        after: change, exactPath: exactPath(of: rewrite), isBreak: true)
            }
            effect = .jump(rules)
        } else {
            guard onBreak == nil else { throw NginxFileSearch.unsupported }
            let redirect = NginxInternalRedirect(rewrite: rewrite, exactPath: exactPath(of: rewrite), server: server)
            effect = .jump(try redirect.rules(passing: rewrite.flag == .proceed ? later : []))
        }
        return [Rule(line, if: rewrite.condition, effect)] + partialSegmentRules(of: rewrite)
    }

    /// The paths that continue the last segment of a prefix cannot be rewritten, but must not reach a backend unchanged.
    private func partialSegmentRules(of rewrite: NginxRewrite) -> [Rule] {
        guard let capture = rewrite.capture, !capture.isWholePath, !capture.prefix.hasSuffix("/"),
            !rewrite.line.value.contains("(/."), !location.path.hasPrefix(capture.prefix + "/")
        else { return [] }
        rewrite.line.report("only whole segments are replaced, so paths such as \(capture.prefix)-x get 404")
        return [Rule(rewrite.line, if: .path(capture.prefix), .respond(404))]
    }

    private func exactPath(of rewrite: NginxRewrite) -> String? { location.isExact ? location.path : rewrite.exactPath }
}
