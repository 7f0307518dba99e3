import Admin
import HTTP
import Model
import Node
import Posix

enum TokenCommands {
    /// Creates a token. Unless it goes to a file, it is alone on the last line, so that scripts can extract it.
    static func create(
        _ client: ClusterAdminClient, _ name: String, _ request: TokenRequestDocument, _ format: OutputFormat,
        directory: String?
    ) throws(CommandError) -> ExitCode {
        if let directory {
            do throws(SystemError) { try makeDirectories(directory) } catch {
                throw CommandError(.failure, "\(error); \(error.hint)")
            }
        }
        let created = try client.send(
            expecting: NewTokenDocument.self, .post(path(of: name), MemberCommands.encoded(request)))
        var files: (token: String, authority: String)?
        if let directory { files = try save(created, as: "\(directory)/\(name)") }
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(created).body)
        case .table: Terminal.write(lines(about: created, files: files).map { printable($0) + "\n" }.joined())
        }
        return .success
    }

    private static func save(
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

    private static func lines(about created: NewTokenDocument, files: (token: String, authority: String)?) -> [String] {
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

    static func list(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let document = try client.send(expecting: TokensDocument.self, .get("/v1/tokens", [], consistency))
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(document).body)
        case .table:
            var table = TextTable(columns: [.left, .left, .left, .left, .left, .left])
            table.add(["TOKEN", "ROLE", "LIMITED TO", "BEGINS WITH", "CREATED", "EXPIRES"].map { .init($0, .heading) })
            for token in document.tokens {
                let scope = (token.parts ?? token.upstreams)?.joined(separator: ", ") ?? "-"
                let expiry = token.expired ? "expired" : token.expiresAt.map(day) ?? "never"
                let cells = [token.name, token.role.rawValue, scope, token.id, day(token.createdAt), expiry]
                table.add(cells.map { .init($0) })
            }
            Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        }
        return .success
    }

    static func revoke(_ client: ClusterAdminClient, _ name: String) throws(CommandError) -> ExitCode {
        _ = try client.send(.delete(path(of: name)))
        Terminal.write(printable("token \(name) is revoked") + "\n")
        return .success
    }

    private static func day(_ timestamp: String) -> String { String(timestamp.prefix { $0 != "T" }) }

    private static func path(of name: String) -> String { "/v1/tokens/\(PercentEncoding.encode(name))" }
}
