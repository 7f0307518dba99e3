import Glibc
import Posix

/// The first 16 bytes of a connection to the Raft port that is meant for the application (`RaftApplication`) rather
/// than for consensus, such as a peer cache fetch. The application receives the connection and the 64-bit tag from the
/// preface.
package enum NonRaftConnectionPreface {
    /// The first eight bytes of a connection to the Raft port that is not meant for consensus. Neither a TLS record nor
    /// a Raft frame starts with them.
    private static let magic = Array("gwnode>1".utf8)
    package static let byteCount = 16

    package static func bytes(_ tag: UInt64) -> [UInt8] { magic + withUnsafeBytes(of: tag.bigEndian) { Array($0) } }

    /// Returns the 64-bit tag that follows the magic bytes at the start of a non-Raft connection, or nil if `bytes` is
    /// not such a preface.
    package static func tag(in bytes: [UInt8]) -> UInt64? {
        guard bytes.count == byteCount, bytes.starts(with: magic) else { return nil }
        return bytes[magic.count...].reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension PeerTransport {
    /// Passes an unauthenticated connection to the application (`RaftApplication`) if it starts with a
    /// `NonRaftConnectionPreface`, and returns whether it did. Data after the preface stays in the socket.
    func divertToHost(_ connection: PeerConnection) -> Bool {
        guard connection.purpose == .unidentified, !connection.isPrefaceChecked else { return false }
        connection.isPrefaceChecked = true
        var preface = [UInt8](repeating: 0, count: NonRaftConnectionPreface.byteCount)
        let count = recv(connection.descriptor, &preface, preface.count, Int32(MSG_PEEK))
        guard count == preface.count, let tag = NonRaftConnectionPreface.tag(in: preface) else {
            let tlsHandshakeRecord: [UInt8] = [0x16, 0x03]
            if policy.plaintext != .refused, count >= 2, !preface.starts(with: tlsHandshakeRecord) {
                connection.switchToPlaintext()
            }
            return false
        }
        _ = recv(connection.descriptor, &preface, preface.count, 0)
        let copy = FileDescriptor.duplicate(of: connection.descriptor)
        removeConnection(connection.token)
        if copy >= 0 { events.append(.hostConnection(copy, tag: tag)) }
        return true
    }
}
