import Glibc
import Posix
import Testing

/// Replays the golden transcripts in `Tests/Corpus/raft`, which list steps and the messages that the cores exchange as
/// a result. To update them, run this suite with `GWNODE_TRANSCRIPTS=write` and review the diff.
@Suite struct TranscriptTests {
    private static let folder =
        #filePath.split(separator: "/").dropLast(4).map { "/\($0)" }.joined() + "/Corpus/raft"

    private static let names = [
        "election", "writing", "reading", "dead-leader", "planned-move", "old-leader", "behind", "returning",
        "slow-disk", "new-member",
    ]

    @Test(arguments: names)
    func outputMatchesTheRecordedTranscript(name: String) throws {
        let path = "\(Self.folder)/\(name).txt"
        let recorded = try #require(Self.read(path), "there is no \(path)")
        let actual = try Self.replay(recorded)
        if getenv("GWNODE_TRANSCRIPTS").map({ String(cString: $0) }) == "write" {
            #expect(Self.write(actual, to: path))
        } else {
            #expect(actual == recorded)
        }
    }

    /// Runs each line that starts with `>` as a step, and regenerates the output between it and the next blank line.
    private static func replay(_ text: String) throws -> String {
        var runner = TranscriptRunner()
        var lines: [Substring] = []
        var isInOutput = false
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix("> ") {
                lines.append(line)
                lines += try runner.runStep(line.dropFirst(2).split(separator: " ").map(String.init)).map { $0[...] }
                isInOutput = true
            } else if line.isEmpty || !isInOutput {
                lines.append(line)
                isInOutput = false
            }
        }
        return lines.joined(separator: "\n")
    }

    private static func read(_ path: String) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        return String(decoding: bytes[..<fread(&bytes, 1, bytes.count, file)], as: UTF8.self)
    }

    private static func write(_ text: String, to path: String) -> Bool {
        guard let file = fopen(path, "w") else { return false }
        defer { fclose(file) }
        return fputs(text, file) >= 0
    }
}
