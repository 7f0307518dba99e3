import Glibc
import Posix

/// The first 16 bytes of a connection to the Raft port that is meant for the host rather than for consensus, such as a
/// peer cache fetch. The host receives the connection and the 64-bit tag from the preface.
package enum HostConnectionPreface {
    /// The preface's first eight bytes. Neither a TLS record nor a Raft frame starts with them.
    private static let mark = Array("gwnode>1".utf8)
    package static let byteCount = 16

    package static func bytes(_ word: UInt64) -> [UInt8] { mark + withUnsafeBytes(of: word.bigEndian) { Array($0) } }

    /// Returns the tag of a preface, or nil if `bytes` is not a preface.
    package static func word(in bytes: [UInt8]) -> UInt64? {
        guard bytes.count == byteCount, bytes.starts(with: mark) else { return nil }
        return bytes[mark.count...].reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension PeerTransport {
    /// Hands an unauthenticated connection to the host if it starts with a `HostConnectionPreface`, and returns whether
    /// it did. Data after the preface stays in the socket.
    func passOn(_ connection: PeerConnection) -> Bool {
        guard connection.purpose == .unknown, !connection.isLookedAt else { return false }
        connection.isLookedAt = true
        var greeting = [UInt8](repeating: 0, count: HostConnectionPreface.byteCount)
        let count = recv(connection.descriptor, &greeting, greeting.count, Int32(MSG_PEEK))
        guard count == greeting.count, let word = HostConnectionPreface.word(in: greeting) else { return false }
        _ = recv(connection.descriptor, &greeting, greeting.count, 0)
        let copy = FileDescriptor.copy(of: connection.descriptor)
        forget(connection.token)
        if copy >= 0 { events.append(.visitor(copy, word: word)) }
        return true
    }
}
