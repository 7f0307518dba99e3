import HTTP

/// Translates `option httpchk` and its `http-check` rules.
struct HAProxyHTTPCheck {
    let option: Directive
    let rules: HAProxyCheckRules
    let draft: Draft

    private struct Request {
        var source: Directive
        var method: String
        var path: String
        var headers: [(name: String, value: String)] = []
    }

    var members: Members {
        var request = requestOfOption
        let sends = rules.lines("send")
        if let send = sends.first { apply(send.used(), to: &request) }
        for send in sends.dropFirst() { send.fail(Note.healthCheck) }
        return members(of: request) + expectations
    }

    private var requestOfOption: Request {
        let words = option.arguments.prefix(2).prefix { !$0.hasPrefix("HTTP/") }
        var request = Request(source: option, method: words.count == 2 ? words[0] : "OPTIONS", path: words.last ?? "/")
        let rest = Array(option.arguments.dropFirst(words.count))
        // An old spelling puts headers after the version, and a new one the host.
        let lines = rest.joined(separator: " ").split(whereSeparator: \.isNewline)
        if lines.count == 1, rest.count == 2 { request.headers.append(("Host", rest[1])) }
        for line in lines.dropFirst() {
            let parts = line.split(separator: ":", maxSplits: 1).map { String($0.drop(while: \.isWhitespace)) }
            if parts.count == 2 { request.headers.append((parts[0], parts[1])) }
        }
        return request
    }

    private func apply(_ send: Directive, to request: inout Request) {
        request.source = send
        var rest = send.arguments[...]
        while let keyword = rest.popFirst(), let value = rest.popFirst() {
            switch keyword {
            case "meth": request.method = value
            case "uri": request.path = value
            case "hdr" where rest.first?.contains("%") == false: request.headers.append((value, rest.removeFirst()))
            case "ver", "comment": break
            default: return send.fail(Note.healthCheck)
            }
        }
    }

    private func members(of request: Request) -> Members {
        var path = request.path
        if Setup.isSensitive(String(path.drop { $0 != "?" })) {
            path = String(path.prefix { $0 != "?" })
            request.source.fail("the query may hold a password, so it is not copied; add it to `health.path`")
        }
        let method = request.method.uppercased()
        var check: Members = ["type": "http", "method": method == "GET" ? nil : .text(method), "path": .text(path)]
        for header in request.headers where header.name.lowercased() != "connection" {
            let value = draft.setup.hidingSecret(header.value, named: header.name, from: request.source)
            if header.name.lowercased() == "host" {
                check["host"] = value
            } else {
                check["headers", header.name] = value
            }
        }
        return check
    }

    /// All rules have to pass. They replace the default, so a rule about the body alone accepts any status.
    private var expectations: Members {
        let lines = rules.lines("expect")
        guard !lines.isEmpty else { return [:] }
        var statuses = Array(200...599)
        var content: Setting?
        for line in lines {
            do throws(Unsupported) {
                let expectation = try HAProxyExpectation(line.used())
                if expectation.method.hasSuffix("status") {
                    statuses = try Self.filter(statuses, by: expectation)
                } else if content == nil {
                    content = try expectation.content()
                } else {
                    line.fail(Note.healthCheck)
                }
            } catch {
                line.fail(error.description)
            }
        }
        if statuses.isEmpty { lines[0].fail("no status passes all `expect` rules; list the statuses in one rule") }
        return ["statuses": .texts(Self.ranges(of: statuses)), "expect": content]
    }

    private static func filter(_ statuses: [Int], by expectation: HAProxyExpectation) throws(Unsupported) -> [Int] {
        if expectation.method == "rstatus" {
            let patterns = try SearchExpression(expectation.pattern).patterns()
            return statuses.filter { status in
                patterns.contains { $0.automaton.matches("\(status)") } != expectation.isNegated
            }
        }
        var listed: [ClosedRange<Int>] = []
        for range in expectation.pattern.split(separator: ",") {
            let bounds = try range.split(separator: "-").map(String.init).map(Int.init(word:))
            guard let first = bounds.first, let last = bounds.last, first <= last else { throw .arguments }
            listed.append(first...last)
        }
        return statuses.filter { status in listed.contains { $0.contains(status) } != expectation.isNegated }
    }

    private static func ranges(of statuses: [Int]) -> [String] {
        let members = Set(statuses)
        let firsts = statuses.filter { !members.contains($0 - 1) }
        let lasts = statuses.filter { !members.contains($0 + 1) }
        return zip(firsts, lasts).map { first, last in first == last ? "\(first)" : "\(first)-\(last)" }
    }
}
