/// Translates a rule that refuses clients whose `http_req_rate` in a stick table is too high.
struct HAProxyRateLimit {
    let line: Directive
    let rules: HAProxyRules

    /// A test such as `sc_http_req_rate(0) gt 20`.
    private struct Threshold {
        /// The `track-sc` actions that can feed it.
        let trackers: [String]
        let table: String?
        let requests: Int

        init?(_ words: [String]) {
            guard words.count == 3, words[1].isOne(of: "gt ge"), let number = try? Int(word: words[2]) else {
                return nil
            }
            var parts = words[0].split(whereSeparator: "(,)".contains).map(String.init)[...]
            switch parts.popFirst()?.removing(suffix: "_http_req_rate") {
            case "sc": trackers = ["track-sc\(parts.popFirst() ?? "")"]
            case "src": trackers = ["track-sc0", "track-sc1", "track-sc2"]
            case let counter?: trackers = ["track-\(counter)"]
            case nil: return nil
            }
            table = parts.first
            requests = words[1] == "gt" ? number : number - 1
        }
    }

    private static let advice = Unsupported(
        "only a request rate that one rule tracks by `src` is converted; see docs/traffic/rate-limits.md")

    private var proxy: ProxySection { rules.proxy }

    /// Returns nil if the rule tests no request rate.
    func rule() throws(Unsupported) -> Rule? {
        let expression = ACLExpression(of: line)
        guard !expression.isNegated, expression.alternatives.count == 1 else { return nil }
        var terms = expression.alternatives[0]
        guard let index = terms.firstIndex(where: { threshold(of: $0) != nil }),
            let threshold = threshold(of: terms.remove(at: index))
        else { return nil }

        let tracker = try tracker(for: threshold)
        let table = tracker.argument(after: "table") ?? proxy.name
        let settings: Members = [
            "requests": .number(threshold.requests), "per": try period(ofTable: table), "advertise": false,
        ]
        let translator = ACLTranslator(
            rule: line, proxy: proxy, binds: rules.binds, context: rules.context, guardsAccess: true)
        let condition = Condition.all([try translator.all(terms), try rules.condition(of: tracker.used())])
        let name = rules.context.draft.addRateLimit(table, settings, source: line)
        line.report(
            "excess requests get the gateway's 429 and are not counted, so a fast client is slowed down, not locked out"
        )
        let effect = Rule.Effect.edit { action in
            action.settings["rateLimits"] = .texts((action.settings["rateLimits"]?.allTexts ?? []) + [name])
        }
        return Rule(line, if: condition, effect)
    }

    private func threshold(of term: ACLExpression.Term) -> Threshold? {
        guard !term.isNegated else { return nil }
        switch term.acl {
        case .inline(let words): return Threshold(words)
        case .named(let name):
            let lines = proxy.acls(named: name)
            return lines.count == 1 ? Threshold(Array(lines[0].used().arguments.dropFirst())) : nil
        }
    }

    private func tracker(for threshold: Threshold) throws(Unsupported) -> Directive {
        let connectionRules = proxy.all(["tcp-request connection", "tcp-request session", "tcp-request content"])
        let trackers =
            proxy.all(threshold.trackers.map { "http-request \($0)" })
            + connectionRules.filter { threshold.trackers.contains($0.value) }
        guard trackers.count == 1, let tracker = trackers.first, tracker.wordsBeforeCondition.contains("src"),
            threshold.table == nil || threshold.table == tracker.argument(after: "table") ?? proxy.name
        else { throw Self.advice }
        // An earlier `accept` would exempt its clients from being tracked.
        let earlier = connectionRules.prefix { $0 !== tracker }
        if earlier.contains(where: { $0.name == tracker.name && $0.value == "accept" }) { throw Self.advice }
        return tracker
    }

    private func period(ofTable name: String) throws(Unsupported) -> Setting {
        let owners = ["backend", "frontend", "listen"].compactMap { rules.context.section($0, named: name) }
        let stored = owners.flatMap { $0.all("stick-table") }.flatMap { $0.used().arguments }
        for field in stored.flatMap({ $0.split(separator: ",") }) {
            guard let text = String(field).removing(prefix: "http_req_rate(")?.removing(suffix: ")") else { continue }
            // The gateway's validation refuses a period that is out of range.
            return try Milliseconds(text, unit: "ms").setting(0...Int.max)
        }
        throw Self.advice
    }
}
