import Posix
import State

/// Keeps this node's own `ProblemHistory`, so that a restart without a quorum neither repeats the message nor loses its end.
struct LocalProblemFile {
    private static let format: UInt8 = 1
    private static let maxBytes: Int = 4 << 20

    private let path: String
    private(set) var history: ProblemHistory

    /// A file that is missing or damaged counts as empty, which at worst repeats a message.
    init(dataDirectory: String) {
        path = "\(dataDirectory)/problems"
        history =
            FileDeadline.enforce { [path] in try? Self.decode(readFile(path, limit: Self.maxBytes)) }
            ?? ProblemHistory()
    }

    mutating func apply(_ update: ProblemHistory.Update) {
        history.apply(update)
        var writer = BinaryWriter()
        writer.write(Self.format)
        writer.write(history)
        saveFile(path, writer.bytes) { error in Log.warning("state: cannot record the open problems: \(error)") }
    }

    private static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> ProblemHistory {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(format)
        return try reader.read()
    }
}
