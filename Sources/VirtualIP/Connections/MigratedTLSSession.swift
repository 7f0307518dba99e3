import Glibc
import Posix
import Synchronization

/// The state of a client's TLS connection that no worker serves at the moment.
///
/// TLS cannot skip record numbers, so two workers that continued one session would use a nonce twice. Whoever has sent
/// the encoding to another process must therefore not continue it, unless that process has confirmed that it never will.
package struct MigratedTLSSession: Sendable {
    /// The keys and the rest of the TLS layer's state, which are erased when they are taken or released.
    package final class Keys: Sendable, BinaryCodable {
        private static let maxBytes = 64 << 10
        private let bytes: Lock<[UInt8]>

        package init(_ bytes: consuming [UInt8]) { self.bytes = Lock(bytes) }

        deinit { take { _ in } }

        /// Passes the bytes to `body` and erases them. All later calls get none.
        package func take<Result: Sendable>(_ body: ([UInt8]) -> Result) -> Result {
            bytes.withLock { bytes in
                defer { bytes.erase() }
                return body(bytes)
            }
        }

        package var encodedSize: Int { 4 + bytes.withLock { $0.count } }

        package func write(to writer: inout BinaryWriter) { writer.write(bytes: bytes.withLock { $0 }) }

        package convenience init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
            self.init(try reader.readBytes("TLS state", limit: Self.maxBytes))
        }
    }

    /// The limit on `plaintext` and on `unsent`. It is more than a worker buffers for one direction.
    private static let maxBufferedBytes = 1 << 20

    package var keys: Keys
    /// The client's bytes that were decrypted but not processed. They precede the socket's unread input.
    package var plaintext: [UInt8]
    /// The records that were sealed, but that the kernel has not accepted.
    package var unsent: [UInt8]

    package init(_ keys: Keys, plaintext: [UInt8], unsent: [UInt8]) {
        self.keys = keys
        self.plaintext = plaintext
        self.unsent = unsent
    }

    package var isWithinLimits: Bool { max(plaintext.count, unsent.count) <= Self.maxBufferedBytes }

    /// An upper bound that includes the addresses of the connection.
    package var encodedSize: Int { 64 + keys.encodedSize + plaintext.count + unsent.count }
}

extension MigratedTLSSession: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(keys)
        writer.write(bytes: plaintext)
        writer.write(bytes: unsent)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        keys = try reader.read(Keys.self)
        plaintext = try reader.readBytes("decrypted bytes", limit: Self.maxBufferedBytes)
        unsent = try reader.readBytes("unsent records", limit: Self.maxBufferedBytes)
    }
}

extension [UInt8] {
    /// Overwrites and removes the bytes. Other references to the same storage keep theirs.
    package mutating func erase() {
        withUnsafeMutableBytes { if let start = $0.baseAddress { explicit_bzero(start, $0.count) } }
        self = []
    }
}
