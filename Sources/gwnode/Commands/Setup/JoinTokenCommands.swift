import Admin
import HTTP
import Node
import Posix
import State

/// Implements `gwnode join-tokens` and `gwnode members secure`.
enum TrustCommands {
    private static let rotationTimeout = Nanoseconds.seconds(60)

    static func createToken(
        _ client: ClusterAdminClient, _ request: JoinTokenRequestDocument, _ format: OutputFormat
    ) throws(CommandError) {
        let token = try client.send(
            expecting: NewJoinTokenDocument.self, .post("/v1/join-tokens", MemberCommands.encoded(request)))
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(token).body)
        case .table: Terminal.write(instructions(for: token))
        }
    }

    static func instructions(for token: NewJoinTokenDocument) -> String {
        let address = HostPort(parsing: token.address)
        let host = address.flatMap { $0.port == MachineOptions.defaultRaftPort ? $0.host : nil } ?? token.address
        let expiry = token.expiresAt.prefix(16).replacing("T", with: " ")
        return """
            To add up to \(counted(token.usesLeft, "machine")) until \(printable(String(expiry))) UTC, run on each:
              gwnode join \(printable(host)) \(printable(token.token))

            """
    }

    static func listTokens(_ client: ClusterAdminClient, _ format: OutputFormat) throws(CommandError) {
        let document = try client.send(expecting: JoinTokensDocument.self, .get("/v1/join-tokens"))
        guard format == .table else { return Terminal.write(bytes: AdminResponse.json(document).body) }
        guard !document.tokens.isEmpty else { return Terminal.write("no valid join tokens\n") }
        var table = TextTable(columns: [.left, .right, .left])
        table.add(["ID", "USES LEFT", "EXPIRES"].map { .init($0, .heading) })
        for token in document.tokens {
            table.add([.init(token.id), .init("\(token.usesLeft)"), .init(token.expiresAt)])
        }
        Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
    }

    static func revokeToken(_ client: ClusterAdminClient, _ id: JoinToken.ID) throws(CommandError) {
        _ = try client.send(.delete("/v1/join-tokens/\(id)"))
        Terminal.write("join token \(id) was revoked\n")
    }

    static func secure(_ client: ClusterAdminClient, rotates: Bool) throws(CommandError) {
        let before = try client.send(expecting: AuthorityDocument.self, .get("/v1/ca"))
        if before.rotation == nil {
            guard before.certificate == nil || rotates else {
                return Terminal.write("the cluster already has its own CA; --rotate replaces it\n")
            }
            let down = try client.status().nodes.filter { !$0.alive }.map(\.name).joined(separator: ", ")
            guard down.isEmpty else {
                throw CommandError(.failure, "all members must take part; start or remove \(down) first")
            }
            _ = try client.send(.post("/v1/ca/rotate", []))
        }
        var latest = before
        let deadline = Instant.now() + rotationTimeout
        while latest.certificate == before.certificate {
            guard Instant.now() < deadline else {
                let waiting =
                    latest.waitingFor.isEmpty ? "" : " and waits for \(latest.waitingFor.joined(separator: ", "))"
                throw CommandError(.failure, "the change has started\(waiting); see `gwnode status`")
            }
            sleep(for: .milliseconds(100))
            latest = (try? client.send(expecting: AuthorityDocument.self, .get("/v1/ca"))) ?? latest
        }
        Terminal.write(
            before.certificate == nil
                ? "all nodes use TLS with the cluster's own CA; to add a machine, run `gwnode join-tokens create`\n"
                : "all nodes use the new CA; clients of the remote admin API need the new tls/ca.crt from a data directory\n"
        )
    }
}
