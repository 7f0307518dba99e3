import Admin
import HTTP
import Model
import Posix

extension CLIInvocation {
    /// Parses `members add`. Here `--admin` is the new node's address, so `--ask` selects the nodes to contact.
    static func memberAddition(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let idText = try required("--id", parsed)
        guard let number = Int(idText), NodeConfiguration.nodeIDRange.contains(number) else {
            let last = NodeConfiguration.nodeIDRange.upperBound
            throw UsageError("--id \(printable(idText)) is not a number from 1 to \(last)")
        }
        let document = NewMemberDocument(
            name: try required("--name", parsed), raft: try address("--raft", parsed).description,
            admin: try endpoint("--admin", parsed).description, votes: !parsed.has("--learner"))
        return .addMember(try access(parsed, option: "--ask"), id: UInt64(number), document)
    }

    private static func required(_ option: String, _ parsed: ParsedArguments) throws(UsageError) -> String {
        guard let value = parsed.value(option) else {
            throw UsageError("members add needs \(option); see `gwnode help members add`")
        }
        return value
    }

    private static func endpoint(_ option: String, _ parsed: ParsedArguments) throws(UsageError) -> AdminAddress {
        let text = try required(option, parsed)
        if text.hasPrefix(AdminAddress.unixPrefix), let endpoint = AdminAddress(parsing: text) { return endpoint }
        return .tcp(try address(option, parsed))
    }

    private static func address(_ option: String, _ parsed: ParsedArguments) throws(UsageError) -> HostPort {
        let text = try required(option, parsed)
        guard let address = HostPort(parsing: text) else {
            throw UsageError("\(option) \(printable(text)) is not HOST:PORT, such as 10.0.0.4:8101")
        }
        return address
    }

    static func drill(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let kindName = parsed.value("--kind") ?? DrillFaultKind.transfer.rawValue
        guard let kind = DrillFaultKind(rawValue: kindName) else {
            let known = DrillFaultKind.allCases.map(\.rawValue).joined(separator: ", ")
            throw UsageError("--kind \(printable(kindName)) is unknown; use \(known)")
        }
        let text = parsed.value("--count") ?? "5"
        guard let count = Int(text), 1...1000 ~= count else {
            throw UsageError("--count \(printable(text)) is not a number from 1 to 1000")
        }
        return .drill(
            try access(parsed), kind, count: count, isConfirmed: parsed.has("--yes"), try format(parsed),
            try drillClients(parsed))
    }

    private static func drillClients(_ parsed: ParsedArguments) throws(UsageError) -> DrillClientOptions {
        var options = DrillClientOptions(listener: parsed.value("--listener"), host: parsed.value("--host"))
        if let host = options.host, !isHostName(host[...]) {
            throw UsageError("--host \(printable(host)) is not a host name, such as shop.example.org")
        }
        if let text = parsed.value("--connections") {
            guard let count = Int(text), 0...200 ~= count else {
                throw UsageError("--connections \(printable(text)) is not a number from 0 to 200")
            }
            options.connections = count
        }
        return options
    }
}
