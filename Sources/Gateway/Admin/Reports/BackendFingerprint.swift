import HTTP
import Model
import Posix

/// Identifies a backend in eight bytes, so that a node can report on thousands of them.
package struct BackendFingerprint: Hashable, Sendable, BinaryCodable {
    private let value: UInt64

    package init(_ backend: BackendKey) { value = mix(StableHash.hash(backend.upstream)) ^ backend.address.stableHash }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { value = try reader.read() }

    package func write(to writer: inout BinaryWriter) { writer.write(value) }
}
