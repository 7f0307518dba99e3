import Admin
import HTTP
import Model
import Node
import Posix

struct TokensCreateCommand: Command {
    static let syntax = CommandSyntax(
        name: "tokens create", section: .tokens, operands: "NAME", operandCount: 1...1,
        options: OptionSyntax.access + [
            .value("--role", "ROLE", "read, register, operate, preview, configure or admin."),
            .list("--part", "NAME", "Limit the role configure or preview to this part. Repeatable."),
            .list("--upstream", "NAME", "Limit the role register to this upstream. Repeatable."),
            .value("--expires", "DURATION", "Lifetime, such as 12h or 90d. Default: unlimited."),
            .value("--directory", "DIR", "Write the token to DIR/NAME.token and the CA to DIR/NAME-ca.crt."),
            .format,
        ],
        summary: "Creates a token for the admin API.",
        details: """
            Prints the nodes' addresses, the CA and, on the last line, the token, which is shown only once.

            read sees the status, metrics and dashboard. register adds backends that register themselves. operate also \
            reads, and drains, purges, sets route weights and moves the leader. preview reads the configuration and \
            makes dry runs, for pull requests. configure can do all of that and change the configuration. admin can do \
            everything.
            """,
        examples: [
            ("gwnode tokens create prometheus --role read", "A token for monitoring"),
            ("gwnode tokens create shop-ci --role configure --part shop", "A token that changes only the part shop"),
            ("gwnode tokens create pull-requests --role preview", "A token that shows what a file would change"),
        ])

    private let options: CommonOptions
    private let name: String
    private let request: TokenRequestDocument
    private let levelRequirement: FeatureLevelRequirement?
    private let directory: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        guard let role: AdminRole = try arguments.choice("--role") else {
            throw UsageError("tokens create needs --role: \(AdminRole.choices)")
        }
        let lifetime = try arguments.value("--expires", as: "a duration such as 12h or 90d", parseDuration)
        request = TokenRequestDocument(
            role: role, parts: arguments.items("--part"), upstreams: arguments.items("--upstream"),
            ttlSeconds: lifetime.map { Int($0.count / Nanoseconds.seconds(1).count) })
        do { (levelRequirement, _) = (try request.grant().levelRequirement, try request.lifetime()) } catch {
            throw UsageError("\(error.message); \(error.hint)")
        }
        (options, name, directory) = (try .init(arguments), arguments.operands[0], arguments.value("--directory"))
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        if let directory { try CommandError.wrap { () throws(SystemError) in try makeDirectories(directory) } }
        let before: StatusDocument? = levelRequirement == nil ? nil : try client.status()
        let created = try client.send(expecting: NewTokenDocument.self, .post(path(of: name), json: request))
        // The token is shown only once, so a missing status must not end the command.
        if let before, let after = try? client.status() {
            levelRequirement?.warnIfWayBackEnded(from: before, to: after)
        }
        var files: (token: String, authority: String)?
        if let directory { files = try save(created, as: "\(directory)/\(name)") }
        options.format.write(created, or: lines(about: created, files: files).map { printable($0) + "\n" }.joined())
    }

    private func save(
        _ created: NewTokenDocument, as prefix: String
    ) throws(CommandError) -> (token: String, authority: String) {
        let files = (token: "\(prefix).token", authority: "\(prefix)-ca.crt")
        do throws(SystemError) {
            try replaceFile(files.token, with: Array("\(created.token)\n".utf8))
            if let pem = created.remote.authority {
                try replaceFile(files.authority, with: Array(pem.utf8), mode: 0o644)
            }
        } catch {
            throw CommandError(
                .failure, "\(error); \(error.hint)",
                "the token exists: run `gwnode tokens revoke \(created.name)`, then try again")
        }
        return files
    }

    /// Unless the token goes to a file, it is alone on the last line, so that scripts can extract it.
    private func lines(about created: NewTokenDocument, files: (token: String, authority: String)?) -> [String] {
        let remote = created.remote
        var lines = ["Token \(created.name) \(created.expiresAt.map { "expires at \($0)" } ?? "does not expire")."]
        if remote.addresses.isEmpty {
            lines.append("Other machines cannot reach the admin API; set remoteAdmin in the node files.")
        } else {
            lines.append("To use it from another machine:")
            lines.append("  export GWNODE_ADMIN=\(remote.addresses.joined(separator: ","))")
            let authority = remote.authority == nil ? "" : " GWNODE_CA_FILE=\(files?.authority ?? "ca.crt")"
            lines.append("  export GWNODE_TOKEN_FILE=\(files?.token ?? "\(created.name).token")\(authority)")
        }
        if let files { return lines + ["The token is in \(files.token)."] }
        if let pem = remote.authority { lines += ["The CA, for ca.crt:"] + pem.split(separator: "\n").map(String.init) }
        return lines + ["The token, for a file with mode 600. It will not be shown again:", created.token]
    }
}

struct TokensListCommand: Command {
    static let syntax = CommandSyntax(
        name: "tokens list", section: .tokens,
        options: OptionSyntax.access + [.format, .stale], summary: "Lists the tokens of the admin API.",
        details: "Only the first characters of a token are shown. The rest is not stored anywhere.")

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let document = try options.get(TokensDocument.self, at: "/v1/tokens")
        let rows = document.tokens.map { token in
            let scope = (token.parts ?? token.upstreams)?.joined(separator: ", ") ?? "-"
            let expiry = token.expired ? "expired" : token.expiresAt.map(day) ?? "never"
            return [token.name, token.role.rawValue, scope, token.id, day(token.createdAt), expiry]
        }
        let headings = ["TOKEN", "ROLE", "LIMITED TO", "BEGINS WITH", "CREATED", "EXPIRES"]
        options.format.write(document, or: TextTable(headings, rows).text)
    }

    private func day(_ timestamp: String) -> String { String(timestamp.prefix { $0 != "T" }) }
}

struct TokensRevokeCommand: Command {
    static let syntax = CommandSyntax(
        name: "tokens revoke", section: .tokens, operands: "NAME", operandCount: 1...1, options: OptionSyntax.access,
        summary: "Revokes a token of the admin API.")

    private let access: AdminClientOptions
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, name) = (try .init(arguments), arguments.operands[0])
    }

    func run() throws(CommandError) {
        try access.makeClient().send(.delete(path(of: name)))
        Terminal.write(printable("token \(name) is revoked") + "\n")
    }
}

private func path(of name: String) -> String { "/v1/tokens/\(PercentEncoding.encode(name))" }
