import Posix
import TLS

/// Digests of the certificates and revocation lists that a node has read from its own disk.
package struct FileDigests: Equatable, Sendable {
    private static let maxCount: Int = 32
    private static let maxPathBytes: Int = 300
    private static let overflowName: String = "further certificate files"

    private var byPath: [String: UInt64] = [:]

    package init(_ contents: [(path: String, digests: [[UInt8]])] = []) {
        for (path, digests) in contents.prefix(Self.maxCount - 1) {
            byPath[path.truncated(toBytes: Self.maxPathBytes)] = Self.combine(digests)
        }
        let overflow: [[UInt8]] = contents.dropFirst(Self.maxCount - 1).flatMap(\.digests)
        if !overflow.isEmpty { byPath[Self.overflowName] = Self.combine(overflow) }
    }

    private static func combine(_ digests: [[UInt8]]) -> UInt64 {
        var hasher: SHA256Hasher = SHA256Hasher()
        for digest in digests { digest.withUnsafeBytes { hasher.update($0) } }
        return hasher.finish().prefix(8).reduce(0) { value, byte in value << 8 | UInt64(byte) }
    }

    package static func differences(among nodes: [(name: String, digests: FileDigests)]) -> [StatusDocument
        .DifferingFile]
    {
        Set(nodes.flatMap(\.digests.byPath.keys)).sorted().compactMap { path in
            var namesByDigest: [UInt64: [String]] = [:]
            for (name, digests) in nodes {
                if let digest = digests.byPath[path] { namesByDigest[digest, default: []].append(name) }
            }
            let groups: [[String]] = namesByDigest.values.map { $0.sorted() }.sorted { $0[0] < $1[0] }
            return groups.count > 1 ? StatusDocument.DifferingFile(path: path, nodes: groups) : nil
        }
    }
}

extension FileDigests: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let entries: [(String, UInt64)] = try reader.readList("files", limit: Self.maxCount) {
            reader throws(BinaryDecodingError) in
            (try reader.readString("path", limit: Self.maxPathBytes), try reader.read(UInt64.self))
        }
        byPath = Dictionary(entries) { first, _ in first }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: byPath.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value)
        }
    }
}

extension StatusDocument {
    package struct DifferingFile: Codable, Equatable, Sendable {
        package var path: String
        /// The names of the nodes, grouped by the version that they have.
        package var nodes: [[String]]

        package var summary: String {
            "\(path) differs between \(nodes.map { $0.joined(separator: ", ") }.joined(separator: " and "))"
        }
    }
}
