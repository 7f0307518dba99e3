import Glibc
import Posix

/// What begins a connection to a node's port that is not for consensus. Its host gets the connection, and the word.
package enum VisitorGreeting {
    /// Neither TLS nor a frame begins like this.
    private static let mark = Array("gwnode>1".utf8)
    package static let byteCount = 16

    package static func bytes(_ word: UInt64) -> [UInt8] { mark + withUnsafeBytes(of: word.bigEndian) { Array($0) } }

    /// Nil for anything else.
    package static func word(in bytes: [UInt8]) -> UInt64? {
        guard bytes.count == byteCount, bytes.starts(with: mark) else { return nil }
        return bytes[mark.count...].reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension Transport {
    /// Lets go of a stranger's connection that is not for consensus. What follows its greeting stays in the socket.
    func passOn(_ connection: Connection) -> Bool {
        guard connection.purpose == .unknown, !connection.isLookedAt else { return false }
        connection.isLookedAt = true
        var greeting = [UInt8](repeating: 0, count: VisitorGreeting.byteCount)
        let count = recv(connection.descriptor, &greeting, greeting.count, Int32(MSG_PEEK))
        guard count == greeting.count, let word = VisitorGreeting.word(in: greeting) else { return false }
        _ = recv(connection.descriptor, &greeting, greeting.count, 0)
        let copy = FileDescriptor.copy(of: connection.descriptor)
        forget(connection.token)
        if copy >= 0 { events.append(.visitor(copy, word: word)) }
        return true
    }
}
