import Admin
import Node
import Posix

struct AddressHoldCommand: Command {
    static let syntax = CommandSyntax(
        name: "address hold", section: .recover, options: OptionSyntax.access,
        summary: "Lets one node serve without a quorum.",
        details: """
            The node takes each address if it reaches its router and no other machine answers for it. It serves the \
            configuration that it has, and refuses changes. Needs the provider netlink.

            This ends by itself when a majority returns, or when the node restarts. If the other nodes still run in a \
            part of the network that this one cannot hear, an address has two holders until the network is repaired.
            """,
        examples: [("gwnode address hold --config /etc/gwnode/node.json5", "On the last node that runs")])

    private let access: AdminClientOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { access = try AdminClientOptions(arguments) }

    func run() throws(CommandError) {
        let client = try access.makeClient(singleNode: true)
        let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
        try client.send(.put(path, []))
        let (status, isDone) = try wait(client) { status in
            status.quorum
                || status.virtualAddresses.allSatisfy {
                    $0.holder == node.id || $0.exclusive == true && $0.unmetNeeds != nil
                }
        }
        let name = printable(node.name)
        guard isDone else {
            let reasons = status.problems.filter {
                $0.hasSubject(startingWith: "\(node.name) without a quorum")
            }
            throw CommandError(
                .failure,
                lines: reasons.map { printable($0.what) } + [
                    "\(name) does not hold all virtual addresses yet, and keeps trying; "
                        + "`gwnode address release` stops that"
                ])
        }
        let held = status.virtualAddresses.filter { $0.holder == node.id }.map(\.address)
        let addresses = held.isEmpty ? "no address" : printable(held.joined(separator: ", "))
        Terminal.write(
            status.quorum
                ? "a majority has returned, so its leader holds the virtual addresses\n"
                : "\(name) holds \(addresses) alone, with configuration \(status.revision), until a majority returns\n")
    }
}

struct AddressReleaseCommand: Command {
    static let syntax = CommandSyntax(
        name: "address release", section: .recover, options: OptionSyntax.access,
        summary: "Ends serving without a quorum.",
        details: """
            This undoes `gwnode address hold`, and also overrides withoutQuorum: "hold". It lasts until a majority \
            returns or the node restarts.
            """,
        examples: [("gwnode address release --config /etc/gwnode/node.json5", "On the node that holds them alone")])

    private let access: AdminClientOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { access = try AdminClientOptions(arguments) }

    func run() throws(CommandError) {
        let client = try access.makeClient(singleNode: true)
        let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
        try client.send(.delete(path))
        let (_, isDone) = try wait(client) { status in
            status.quorum || !status.virtualAddresses.contains { $0.holder == node.id }
        }
        let name = printable(node.name)
        guard isDone else { throw CommandError(.failure, "\(name) still holds a virtual address; see its log") }
        Terminal.write("\(name) holds no virtual address until a majority returns\n")
    }
}

private let path = "/v1/node/hold"
/// The time that a node needs to take 16 addresses with the slowest timing.
private let timeout = Nanoseconds.seconds(10)

private func wait(
    _ client: ClusterAdminClient, until isDone: (StatusDocument) -> Bool
) throws(CommandError) -> (StatusDocument, isDone: Bool) {
    let deadline = Instant.now() + timeout
    while true {
        let status = try client.status(.stale)
        if isDone(status) { return (status, true) }
        if Instant.now() >= deadline { return (status, false) }
        sleep(for: .milliseconds(50))
    }
}
