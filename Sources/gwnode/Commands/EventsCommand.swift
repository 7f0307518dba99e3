import Admin
import FoundationEssentials
import Node
import Posix

enum EventsCommand {
    private static let pollInterval = Nanoseconds.milliseconds(500)

    static func run(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency, follow: Bool
    ) throws(CommandError) -> ExitCode {
        var last = try show(client, format, consistency, after: 0)
        while follow {
            sleep(for: pollInterval)
            // Operators follow events when the cluster is in trouble, so use stale reads, which work without a quorum.
            do throws(CommandError) { last = try show(client, format, .stale, after: last) } catch {
                guard error.code == .unreachable else { throw error }
            }
        }
        return .success
    }

    /// Prints the cluster events after number `sequence`, and returns the sequence number from which the next call
    /// continues.
    private static func show(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency,
        after sequence: UInt64
    ) throws(CommandError) -> UInt64 {
        let request = AdminClientRequest.get("/v1/events", ["after=\(sequence)"], consistency)
        let document = try client.send(expecting: EventsDocument.self, request)
        switch format {
        case .json:
            for event in document.events { Terminal.write(jsonLine(event) + "\n") }
        case .table:
            for line in EventListFormatter.lines(document.events) { Terminal.write(line + "\n") }
        }
        // A lagging node reports an older last event. Never move the cursor back, or events would be printed twice.
        return max(sequence, document.last)
    }

    /// Encodes a document as a single line of JSON, so that the output can be parsed as a stream.
    static func jsonLine(_ document: some Encodable) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(document) else {
            preconditionFailure("documents contain only values that JSON can encode")
        }
        return String(decoding: data, as: UTF8.self)
    }
}
