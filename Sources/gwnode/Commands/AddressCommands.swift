import Admin
import Node
import Posix

/// Implements `gwnode address hold` and `gwnode address release`.
enum AddressCommands {
    private static let path = "/v1/node/hold"
    /// The time that a node needs to take 16 addresses with the slowest timing.
    private static let timeout = Nanoseconds.seconds(10)

    static func hold(_ client: ClusterAdminClient) throws(CommandError) -> ExitCode {
        let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
        _ = try client.send(.put(path, []))
        let (status, isDone) = try wait(client) { status in
            status.quorum || status.virtualAddresses.allSatisfy { $0.holder == node.id }
        }
        let name = printable(node.name)
        guard isDone else {
            let reasons = (status.problems ?? []).filter { $0.subject.hasPrefix("\(node.name) without a quorum") }
            throw CommandError(
                .failure,
                lines: reasons.map { printable($0.what) } + [
                    "\(name) does not hold all virtual addresses yet, and keeps trying; "
                        + "`gwnode address release` stops that"
                ])
        }
        let addresses = printable(status.virtualAddresses.map(\.address).joined(separator: ", "))
        Terminal.write(
            status.quorum
                ? "a majority has returned, so its leader holds the virtual addresses\n"
                : "\(name) holds \(addresses) alone, with configuration \(status.revision), until a majority returns\n")
        return .success
    }

    static func release(_ client: ClusterAdminClient) throws(CommandError) -> ExitCode {
        let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
        _ = try client.send(.delete(path))
        let (_, isDone) = try wait(client) { status in
            status.quorum || !status.virtualAddresses.contains { $0.holder == node.id }
        }
        let name = printable(node.name)
        guard isDone else { throw CommandError(.failure, "\(name) still holds a virtual address; see its log") }
        Terminal.write("\(name) holds no virtual address until a majority returns\n")
        return .success
    }

    private static func wait(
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
}
