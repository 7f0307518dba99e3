import Model
import Posix
import Raft

extension ProblemCause: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        subject = try reader.readString("cause", limit: ClusterProblem.Limit.subjectBytes)
        reporter = try reader.readOptional("reporter")
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(subject)
        writer.write(optional: reporter)
    }
}

extension ProblemChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        kind = try reader.readEnum("change of a problem")
        id = try reader.read()
        problem = try reader.read()
        causes = try reader.readList("causes", limit: ProblemHistory.Limit.causes)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(kind.rawValue)
        writer.write(id)
        writer.write(problem)
        writer.write(list: causes)
        writer.write(at)
    }
}

extension ProblemHistory.Update: BinaryCodable {
    /// Leaves room for the longest host name and a number.
    private static let webhookNameBytes: Int = 300

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        version = try reader.read()
        changes = try reader.readList("changes of problems", limit: ProblemHistory.Limit.changes)
        let counts = try reader.readList("webhooks", limit: NotificationSettings.maxWebhooks) {
            reader throws(BinaryDecodingError) -> (String, UInt64) in
            (try reader.readString("webhook", limit: Self.webhookNameBytes), try reader.read())
        }
        delivered = Dictionary(counts, uniquingKeysWith: max)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(version)
        writer.write(list: changes)
        writer.write(list: delivered.sorted { left, right in left.key < right.key }) { writer, webhook in
            writer.write(webhook.key)
            writer.write(webhook.value)
        }
    }
}

extension ProblemHistory: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let queue: Update = try reader.read()
        (version, undelivered, delivered) = (queue.version, queue.changes, queue.delivered)
        changeCount = try reader.read()
        open = try reader.readList("open problems", limit: Limit.open)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(Update(version: version, changes: undelivered, delivered: delivered))
        writer.write(changeCount)
        writer.write(list: open)
    }
}
