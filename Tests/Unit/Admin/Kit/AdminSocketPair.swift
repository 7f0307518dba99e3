import Admin
import CLinux
import Glibc
import Posix
import Testing

/// An admin server connection and the client's end of it, joined by a socket pair.
final class AdminSocketPair {
    let connection: AdminConnection
    let client: FileDescriptor

    init(at start: Instant, admissionCheck: @escaping AdminRequestReader.AdmissionCheck = { _ in .authenticated })
        throws
    {
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        try #require(socketpair(AF_UNIX, type, 0, &ends) == 0)
        client = FileDescriptor(owning: ends[0])
        connection = try AdminConnection(
            FileDescriptor(owning: ends[1]), author: "127.0.0.1", kind: .owner, checkAdmission: admissionCheck,
            at: start)
    }

    func send(_ text: String) {
        let bytes = Array(text.utf8)
        #expect(Glibc.send(client.raw, bytes, bytes.count, 0) == bytes.count)
    }

    /// Returns the bytes that have arrived at the client, or nil if the server has closed the connection.
    func received() -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        let count = recv(client.raw, &buffer, buffer.count, 0)
        return count == 0 ? nil : Array(buffer[..<max(0, count)])
    }
}
