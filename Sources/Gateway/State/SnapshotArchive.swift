import Model
import Posix
import Raft

/// A backup file of the replicated state, from which a cluster can be restored.
///
/// The file consists of the title line `gwnode snapshot 1`, lines of the form `key value`, a line with their checksum,
/// and the binary state. The header is text, so that head(1) shows what a file contains.
package struct SnapshotArchive: Equatable, Sendable {
    package var cluster: String
    package var takenAt: String
    package var takenBy: NodeID
    /// The `timing` of the node that took the backup. Releases before 0.3.0 did not record it.
    package var timing: FailoverTimingProfile?
    /// The revision of the configuration that was active when the backup was taken.
    package var revision: ConfigurationRevision
    package var keyCount: Int
    package var term: Term
    /// The index of the last Raft log entry that the backup includes.
    package var index: LogIndex
    /// The encoded `ReplicatedState`.
    package var state: [UInt8]
    /// The cluster's encryption keys, if the backup was taken with a passphrase.
    package var encryptionKeys: PassphraseSealedKeys?

    /// The maximum size of a backup file, which leaves room for the header and the key-value store.
    package static let maxFileBytes = ReplicatedState.maxBytes + 2 * KeyValueStore.Limit.totalBytes
    private static let title = "gwnode snapshot 1"
    private static let maxHeaderBytes = 4 << 10
    private static let encryptionKeysKey = "encryption-keys"
    private static let stateBytesKey = "state-bytes"
    private static let stateChecksumKey = "state-checksum"

    package init(
        of state: ReplicatedState, through index: LogIndex, term: Term, cluster: String, by node: NodeID,
        timing: FailoverTimingProfile? = nil, at time: WallTime
    ) throws(BinaryDecodingError) {
        self.cluster = cluster
        takenAt = time.description
        takenBy = node
        self.timing = timing
        revision = state.cluster.revision
        keyCount = state.keys.records.count
        self.term = term
        self.index = index
        self.state = try state.checkedEncoding()
    }

    /// The checksum of the encoded state, by which two archives can be compared.
    package var checksum: UInt32 { Checksum.of(state) }

    package func encoded() -> [UInt8] {
        var lines: [ChecksummedTextFile.Line] = [
            .init(key: "cluster", value: cluster),
            .init(key: "taken-at", value: takenAt),
            .init(key: "taken-by", value: "\(takenBy)"),
            .init(key: "revision", value: "\(revision)"),
            .init(key: "keys", value: "\(keyCount)"),
            .init(key: "term", value: "\(term)"),
            .init(key: "index", value: "\(index)"),
            .init(key: Self.stateBytesKey, value: "\(state.count)"),
            .init(key: Self.stateChecksumKey, value: String(checksum, radix: 16)),
        ]
        if let timing { lines.append(.init(key: "timing", value: timing.rawValue)) }
        if let encryptionKeys { lines.append(.init(key: Self.encryptionKeysKey, value: encryptionKeys.text)) }
        return ChecksummedTextFile(title: Self.title, lines: lines).encoded() + state
    }

    /// Decodes a backup file and verifies the length and checksum of its state. Arbitrary input either decodes or
    /// throws, and never traps.
    package init(decoding bytes: [UInt8]) throws(ArchiveError) {
        guard bytes.starts(with: "\(Self.title)\n".utf8) else {
            throw ArchiveError("not a gwnode backup; use a file written by `gwnode snapshot save`")
        }
        guard let end = Self.endOfHeader(bytes) else { throw ArchiveError("the file is damaged; use another copy") }
        let header: ChecksummedTextFile
        do throws(BinaryDecodingError) {
            header = try ChecksummedTextFile.decode(Array(bytes[..<end]), title: Self.title)
            cluster = try header.value("cluster")
            takenAt = try header.value("taken-at")
        } catch {
            throw ArchiveError("the file is damaged (\(error.problem)); use another copy")
        }
        func number(_ key: String) throws(ArchiveError) -> UInt64 {
            guard let text = try? header.value(key), let number = UInt64(text), number <= RaftCodingLimits.maxNumber
            else {
                throw ArchiveError("the file is damaged ('\(key)' is missing); use another copy")
            }
            return number
        }
        takenBy = NodeID(try number("taken-by"))
        revision = ConfigurationRevision(try number("revision"))
        keyCount = Int(try number("keys"))
        term = Term(try number("term"))
        index = LogIndex(try number("index"))
        timing = (try? header.value("timing")).flatMap(FailoverTimingProfile.init)
        state = Array(bytes[end...])
        if let text = try? header.value(Self.encryptionKeysKey) {
            guard let keys = PassphraseSealedKeys(text: text) else {
                throw ArchiveError("cannot read its encryption key; was it written by a newer version of gwnode?")
            }
            encryptionKeys = keys
        }
        let expected = try number(Self.stateBytesKey)
        guard state.count == expected else {
            throw ArchiveError(
                "the file is incomplete or damaged: \(state.count) bytes of state instead of \(expected); use another copy"
            )
        }
        guard (try? header.value(Self.stateChecksumKey)) == String(checksum, radix: 16) else {
            throw ArchiveError("the file is damaged: wrong checksum; use another copy")
        }
    }

    package func replicatedState() throws(ArchiveError) -> ReplicatedState {
        do throws(BinaryDecodingError) { return try ReplicatedState(decoding: state) } catch {
            throw ArchiveError("cannot read its state (\(error)); was it written by a newer version of gwnode?")
        }
    }

    package struct ArchiveError: Error, Sendable, CustomStringConvertible {
        package let description: String
        init(_ description: String) { self.description = description }
    }

    /// Returns the offset just past the checksum line, which ends the text header of a backup file.
    private static func endOfHeader(_ bytes: [UInt8]) -> Int? {
        let marker = Array("\nchecksum ".utf8)
        let header = bytes.prefix(maxHeaderBytes)
        guard let start = header.firstRange(of: marker)?.upperBound else { return nil }
        return header[start...].firstIndex(of: 0x0a).map { $0 + 1 }
    }
}
