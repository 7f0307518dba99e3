import Admin
import HTTP
import Node
import Posix

enum ConsumerCommands {
    static func list(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let document = try client.send(expecting: ConsumersDocument.self, .get("/v1/consumers", [], consistency))
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(document).body)
        case .table:
            var table = TextTable(columns: [.left, .left, .left])
            table.add(["CONSUMER", "GROUPS", "CREDENTIALS"].map { .init($0, .heading) })
            for consumer in document.consumers {
                let credentials = consumer.keys.map(\.id) + (consumer.hasPassword ? ["password"] : [])
                table.add([
                    .init(consumer.name), .init(consumer.groups.joined(separator: ", ")),
                    .init(credentials.joined(separator: ", ")),
                ])
            }
            Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        }
        return .success
    }

    static func put(_ client: ClusterAdminClient, _ name: String, groups: [String]) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(ConsumerDocument(groups: groups))
        _ = try client.send(.put(path(of: name), body))
        let groupList = groups.isEmpty ? "no group" : "the groups \(groups.joined(separator: ", "))"
        Terminal.write(
            printable("consumer \(name) is set, in \(groupList); next: gwnode consumers key \(name)") + "\n")
        return .success
    }

    static func remove(_ client: ClusterAdminClient, _ name: String) throws(CommandError) -> ExitCode {
        _ = try client.send(.delete(path(of: name)))
        Terminal.write(printable("consumer \(name) is removed") + "\n")
        return .success
    }

    /// Creates an API key and prints it alone on the last line of the output, so that scripts can extract it.
    static func makeKey(_ client: ClusterAdminClient, _ name: String) throws(CommandError) -> ExitCode {
        let response = try client.send(expecting: NewKeyDocument.self, .post("\(path(of: name))/keys", []))
        Terminal.write(printable("New key for \(name). It will not be shown again:") + "\n")
        Terminal.write(printable(response.key) + "\n")
        return .success
    }

    static func revokeKey(
        _ client: ClusterAdminClient, _ name: String, _ key: String
    ) throws(CommandError) -> ExitCode {
        _ = try client.send(.delete("\(path(of: name))/keys/\(PercentEncoding.encode(key))"))
        Terminal.write(printable("key \(key) of \(name) is revoked") + "\n")
        return .success
    }

    static func setPassword(_ client: ClusterAdminClient, _ name: String) throws(CommandError) -> ExitCode {
        let password = try PasswordPrompt.read("New password for \(printable(name)): ")
        _ = try client.send(
            .put("\(path(of: name))/password", MemberCommands.encoded(PasswordDocument(password: password))))
        Terminal.write(printable("the password of \(name) is set") + "\n")
        return .success
    }

    static func removePassword(_ client: ClusterAdminClient, _ name: String) throws(CommandError) -> ExitCode {
        _ = try client.send(.delete("\(path(of: name))/password"))
        Terminal.write(printable("the password of \(name) is removed") + "\n")
        return .success
    }

    static func importFile(
        _ client: ClusterAdminClient, _ path: String, _ kind: CredentialFile.Kind, groups: [String]
    ) throws(CommandError) -> ExitCode {
        let bytes = try CommandLineFileIO.read(path)
        let file = CredentialFile(bytes, kind, groups: groups)
        let name = CommandLineFileIO.displayName(of: path)
        guard file.problems.isEmpty else {
            let lines = file.problems.prefix(20).map { printable("\(name):\($0)") }
            throw CommandError(.failure, lines: lines + ["nothing was imported; wrong lines: \(file.problems.count)"])
        }
        if let line = file.headings.first { Terminal.writeNotice(printable("\(name):\(line): skipped as a heading")) }
        guard !file.consumers.isEmpty else { throw CommandError(.failure, printable("\(name) has no consumers")) }
        _ = try client.send(
            .post("/v1/consumers", MemberCommands.encoded(ConsumerImportDocument(consumers: file.consumers))))
        let count = Set(file.consumers.map(\.name)).count
        Terminal.write("imported \(count) consumer\(count == 1 ? "" : "s")\n")
        return .success
    }

    static func signOut(
        _ client: ClusterAdminClient, _ name: String, isWholeProvider: Bool
    ) throws(CommandError) -> ExitCode {
        guard isWholeProvider || name.contains("/") else {
            throw CommandError(.usage, printable("\(name) is not PROVIDER/NAME; to sign everybody out, add --all"))
        }
        let document = isWholeProvider ? SignOutDocument(provider: name) : SignOutDocument(consumer: name)
        _ = try client.send(.post("/v1/sign-outs", MemberCommands.encoded(document)))
        Terminal.write(printable("all sessions of \(name) have ended") + "\n")
        return .success
    }

    private static func path(of name: String) -> String { "/v1/consumers/\(PercentEncoding.encode(name))" }
}
