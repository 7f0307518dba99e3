import Posix

/// Translates the access rules of a location.
enum NginxAccess {
    /// The clients that a list of `allow` and `deny` admits. The first line that matches decides.
    static func admitted(by lines: [Directive], others: Bool = true) -> Condition {
        let listed = lines.map { $0.used() }.prefix { $0.value != "all" }
        let last = lines.dropFirst(listed.count).first.map { $0.name == "allow" } ?? others
        var runs: [(allows: Bool, networks: [IPNetwork])] = []
        // No client of the gateway comes through a Unix socket.
        for line in listed where line.value != "unix:" {
            if runs.last?.allows != (line.name == "allow") { runs.append((line.name == "allow", [])) }
            runs[runs.count - 1].networks += [line].converted { try IPNetwork(lenient: $0.value) }
        }
        if runs.count > 32 { lines[0].fail("`allow` and `deny` alternate more than 32 times; write them by hand") }
        return runs.prefix(32).reversed().reduce(last ? .always : .not(.always)) { rest, run in
            run.allows ? .any([.clients(run.networks), rest]) : .all([.not(.clients(run.networks)), rest])
        }
    }

    /// The rule that refuses requests. `limit_except` has rules of its own for the methods that it does not list.
    static func refusal(in scope: NginxScope, _ draft: Draft) -> Rule {
        var admitted = admitted(in: scope, draft)
        if let limit = scope.block.all("limit_except").last?.used() {
            let methods = limit.arguments.map { $0.uppercased() }
            let listed = Condition.methods(Set(methods + (methods.contains("GET") ? ["HEAD"] : [])))
            admitted = .any([
                .all([listed, admitted]), .all([.not(listed), Self.admitted(in: scope.entering(limit), draft)]),
            ])
        }
        return Rule(scope.block, if: .not(admitted), .respond(403))
    }

    private static func admitted(in scope: NginxScope, _ draft: Draft) -> Condition {
        if scope.isOn("auth_request") {
            scope.last("auth_request")?.fail(
                "add an auth provider of the type \"forward\"; see docs/security/authentication.md")
        }
        let lines = scope.all(["allow", "deny"])
        guard scope.isOn("auth_basic"), let file = scope.file("auth_basic_user_file") else {
            return admitted(by: lines)
        }
        for line in scope.all(["auth_basic"]) + scope.all(["auth_basic_user_file"]) where line.value.contains("$") {
            line.fail("a variable decides who needs which password; write a route with `auth` for each case")
        }
        if let line = scope.last("auth_basic_user_file"), draft.setup.isFirstUse(of: file) {
            let entries = try? draft.reader.list(file, at: line.line)
            if entries == nil {
                line.report("it was not read; a user who is in several files can have only one password")
            }
            for entry in entries ?? [] {
                draft.setup.addUser(String(entry.prefix { $0 != ":" }), password: entry, from: line)
            }
        }
        let group = draft.setup.name(for: file, like: file.baseName)
        draft.setup.add("gwnode consumers import \(shellQuoted(file)) --group \(group)")
        let needsBoth = scope.last("satisfy")?.used().value != "any"
        let conditions = [admitted(by: lines, others: needsBoth), .test(.group(group))]
        return needsBoth ? .all(conditions) : .any(conditions)
    }
}
