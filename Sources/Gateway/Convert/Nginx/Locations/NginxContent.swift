/// The rules for the requests that a location neither redirects nor answers with `return`: access, and then a target.
struct NginxContent {
    let location: NginxLocation
    let server: NginxServer
    /// The `if` block that has matched, whose settings replace those of the location.
    var branch: Directive?

    private var block: Directive { location.scope.block }
    private var scope: NginxScope { branch.map(location.scope.entering) ?? location.scope }

    func rules() -> [Rule] { rules(serving: targets) }

    /// The rules for a path that `rewrite` has changed. After `break`, nginx ignores the URI of `proxy_pass`.
    func rules(after change: PathChange, exactPath: String?, isBreak: Bool) -> [Rule] {
        rules { () throws(Unsupported) in
            guard block.all("fastcgi_pass").isEmpty else { throw .rewrite }
            guard location.isProxy else {
                return [try NginxFiles(location, server).target(after: change, exactPath: exactPath)]
            }
            guard block.all("proxy_pass").last?.value.contains("$request_uri") != true else { throw .rewrite }
            var target = proxyTarget()
            target.action.pathChange = try change.followed(by: isBreak ? nil : target.action.pathChange)
            return [target]
        }
    }

    func rules(serving findTargets: () throws(Unsupported) -> [NginxTarget]) -> [Rule] {
        let refusal = refusal(in: location.scope)
        let notFound = Rule(block, .respond(404))
        if location.refusesEveryone(in: server) {
            location.dropContent()
            return [refusal, notFound]
        }
        guard let targets = [block].converted({ _ in try findTargets() }).first else {
            location.dropContent()
            return [refusal, finish(NginxTarget(["respond": ["status": 403]], handler: location.scope), in: branch)]
        }
        return [refusal] + targets.map { Rule(block, if: condition(of: $0), .jump(rules(for: $0))) } + [notFound]
    }

    private func targets() throws(Unsupported) -> [NginxTarget] {
        if location.isProxy || !scope.block.all("proxy_pass").isEmpty {
            let target = proxyTarget()
            if let prefix = target.action.pathChange?.prefix, !prefix.hasSuffix("/"), !prefix.isEmpty {
                block.report("only whole segments are replaced, so paths such as \(prefix)-x get 404")
            }
            return [target]
        }
        if let fastCGI = try NginxFastCGI(location, server) {
            return [try NginxScripts(fastCGI: fastCGI, server: server).target()]
        }
        // An `if` does not inherit `try_files`.
        return try NginxFiles(location.entering(branch), server).targets()
    }

    private func proxyTarget() -> NginxTarget {
        NginxTarget(proxying: scope.block.all("proxy_pass").isEmpty ? location : location.entering(branch), in: server)
    }

    /// A prefix such as `/api` also takes `/apis`, but only whole segments can be replaced.
    private func condition(of target: NginxTarget) -> Condition {
        guard let prefix = target.action.pathChange?.prefix ?? target.action.base else { return target.condition }
        return .all([PathChange.segments(prefix), target.condition])
    }

    private func refusal(in scope: NginxScope) -> Rule {
        let refusal = NginxAccess.refusal(in: scope, server.draft)
        guard scope.last("deny", "limit_except") != nil else { return refusal }
        let errors = NginxErrorPages(scope: scope, server: server).setting(forOwn: 403)
        var headers = scope.responseHeaders.forErrors
        _ = headers.remove("content-type")
        let page = Rule(
            refusal.source,
            .edit { [headers] action in
                action.settings["errors"] = errors
                action.responseHeaders = headers
            })
        return Rule(refusal.source, if: refusal.condition, .jump([page, Rule(refusal.source, refusal.effect)]))
    }

    /// After an internal redirect, the rules of the other location apply too.
    private func rules(for target: NginxTarget) -> [Rule] {
        let handler = target.handler
        if handler.block === block || handler.block === branch { return [finish(target, in: branch)] }
        let hasOtherAccess = ["allow", "deny", "auth_basic"].contains { name in
            handler.last(name) != nil && handler.last(name) !== scope.last(name)
        }
        let hasConditions = !handler.block.all("if").allSatisfy(NginxCondition.testsForMissingFile)
        if hasOtherAccess || hasConditions, target.action.settings["files"] != nil, !target.isOnlyForPages {
            block.report("the rules of the location in line \(handler.block.line.number) apply to its files too")
        }
        let rewrites = NginxRewrites(
            location: NginxLocation(scope: handler), server: server,
            changedPath: target.handlerPath.map { PathLiteral($0, isExact: true) })
        return rewrites.rules(
            onBreak: { change, branch in
                var rewritten = target
                rewritten.action.pathChange = change
                return [refusal(in: handler), finish(rewritten, in: branch)]
            }, then: { branch in [refusal(in: handler), finish(target, in: branch)] })
    }

    private func finish(_ target: NginxTarget, in branch: Directive?) -> Rule {
        var action = target.action
        NginxRouteSettings.add(of: location.scope, handler: target.handler, to: &action, in: server)
        let appliesBranch = target.headers.block === target.handler.block && target.headers.block !== branch
        let headers = (appliesBranch ? branch.map(target.headers.entering) : nil) ?? target.headers
        action.responseHeaders = NginxResponseHeaders(scope: headers).changes(behind: target.handler)
        if action.settings["files"] != nil, let type = action.responseHeaders.remove("content-type") {
            action.responseHeaders.apply(.set, "Content-Type", type)
        }
        NginxErrorPages(scope: target.handler, server: server).add(to: &action)
        if action.settings["upstream"] != nil || action.settings["files"] != nil {
            action.settings["pathReadings"] = action.settings["pathReadings"] ?? server.pathReadings
        } else {
            action.settings["compression"] = nil
        }
        return Rule(
            block,
            .finish { [action] earlier in
                let settings = action.settings + earlier.settings
                earlier = action
                earlier.settings = settings
            })
    }
}

extension PathChange {
    /// The change that has the effect of this one and then the other, which must apply to all that this one yields.
    fileprivate func followed(by other: PathChange?) throws(Unsupported) -> PathChange {
        guard let other else { return self }
        guard let replaced = other.prefix else { return other }
        guard let rest = replacement.removing(prefix: replaced) else { throw .rewrite }
        return try PathChange(prefix: prefix, replacement: other.replacement + rest)
    }
}
