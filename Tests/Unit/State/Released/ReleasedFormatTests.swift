import Admin
import Glibc
import Model
import Node
import Posix
import Raft
import State
import Testing
import VirtualIP

/// Tests that data from released versions stays readable, and is written in the same format until the cluster's feature
/// level rises.
@Suite struct ReleasedFormatTests {
    private static let samples = ReleasedFiles.samples()

    /// For each kind of sample, a function that decodes the bytes and encodes them again.
    static let formats: [String: @Sendable ([UInt8]) throws -> [UInt8]] = [
        "command": { try ClusterStateCommand(decoding: $0).encoded() },
        "change": { try ReplicatedState.Change(decoding: $0).encoded() },
        "state": { try ReplicatedState(decoding: $0).encoded() },
        "report": { try NodeReport(decoding: $0).encoded() },
        "note": { try ConnectionMigrationMessage(decoding: $0).encoded() },
        "records": { try ConnectionRebuildRecordBatch(decoding: $0).encoded() },
        "legacy": { try OrphanConnectionList(decoding: $0).encoded() },
        "order": { try MessageToVirtualIPGuard(decoding: $0).encoded() },
        "guard-report": { try MessageFromVirtualIPGuard(decoding: $0).encoded() },
        "upgrade": { try UpgradeMessage(decoding: $0).encoded() },
        "notice": { bytes in
            let key = ReleaseNoticeSigningKey(first: 1, second: 2)
            return try #require(VirtualIPReleaseNotice(bytes) { _ in key }).encoded(key: key)
        },
        "frame": { bytes in
            var parser = PeerFrameParser()
            parser.maxBodyBytes = PeerFrame.maxBodyBytes
            parser.append(bytes)
            return try PeerFrameBody.decode(try #require(try parser.next())).encoded()
        },
    ]

    @Test(arguments: formats.keys.sorted()) func releasedFormatsRoundTripByteForByte(kind: String) throws {
        let bytes = Self.samples.filter { $0.kind == kind }.map(\.bytes)
        #expect(!bytes.isEmpty)
        let format = try #require(Self.formats[kind])
        for sample in bytes { #expect(try format(sample) == sample) }
    }

    @Test func releasedStateKeepsItsMeaning() throws {
        let state = try ReplicatedState(decoding: try #require(Self.samples.first { $0.kind == "state" }?.bytes))
        #expect(state.keys.records[KeyValueKey("deploy/lock")!]?.value == [1, 2, 0xff])
        #expect(state.cluster.configuration?.source == "{}")
        #expect(state.cluster.history.first?.author == "eva")
        #expect(state.cluster.level == .released)
    }
}

/// Files in the formats of a commit, by default that of the first release.
enum ReleasedFiles {
    /// The samples in formats.txt, which has one line per message or record: its kind and its bytes in hexadecimal.
    static func samples(of commit: String = "55494ed") -> [(kind: String, bytes: [UInt8])] {
        guard let text = try? readFile(path("formats.txt", of: commit), limit: 1 << 20) else { return [] }
        return String(decoding: text, as: UTF8.self).split(separator: "\n").map { line in
            let parts = line.split(separator: " ")
            let digits = Array(parts[1].utf8)
            let bytes = stride(from: 0, to: digits.count, by: 2).map { index in
                UInt8(String(decoding: digits[index...index + 1], as: UTF8.self), radix: 16)!
            }
            return (String(parts[0]), bytes)
        }
    }

    static let corpus = "/\(#filePath.split(separator: "/").dropLast(4).joined(separator: "/"))/Corpus/released"

    static func path(_ name: String, of commit: String = "55494ed") -> String { "\(corpus)/\(commit)/\(name)" }

    /// Extracts the archive into a new temporary directory and returns its path.
    static func unpack(_ name: String, of commit: String = "55494ed") throws -> String {
        var template = Array("/tmp/gwnode-released-XXXXXX".utf8CString)
        let directory = try #require(mkdtemp(&template).map { String(cString: $0) })
        let termination = try ChildProcess("/bin/tar", ["-xJf", path(name, of: commit), "-C", directory]).wait()
        #expect(termination == .exited(status: 0))
        return directory
    }
}
