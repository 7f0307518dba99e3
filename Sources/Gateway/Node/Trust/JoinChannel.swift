import CLinux
import Glibc
import Posix
import Raft
import State
import TLS

/// A blocking connection to a Raft port over which a machine joins the cluster.
///
/// The machine sends a `NonRaftConnectionPreface` and its token's ID, and the node replies with a `Greeting`. Then TLS
/// starts with the token as its pre-shared key, and each side sends one message with a length prefix.
package final class JoinChannel {
    /// Nothing authenticates this byte, so it only decides what the machine reports and whether it retries.
    package enum Greeting: UInt8 {
        case proceed = 1
        case unknownToken = 2
        /// The node has no quorum, or does not have the encryption key yet.
        case notReady = 3
    }

    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    /// The tag of the preface, which spells "gw-join1".
    static let tag: UInt64 = 0x6777_2d6a_6f69_6e31
    private static let maxMessageBytes = 256 << 10

    package var deadline: Instant
    private let socket: FileDescriptor
    private var session: InMemoryTLSConnection?
    /// The session does not retain its context, which holds the key.
    private var context: AnyObject?
    private var plaintext: [UInt8] = []

    package init(_ socket: consuming FileDescriptor, deadline: Instant) {
        self.socket = socket
        self.deadline = deadline
    }

    package convenience init(connectingTo address: SocketAddress, deadline: Instant) throws(Failure) {
        let raw: Int32
        do throws(SystemError) { raw = try Socket.startConnecting(to: address).take() } catch {
            throw Failure(description: SystemError.message(for: error.code))
        }
        self.init(FileDescriptor(owning: raw), deadline: deadline)
        try wait(for: .write)
        let code = Socket.pendingError(socket.raw)
        guard code == 0 else { throw Failure(description: SystemError.message(for: code)) }
    }

    package var localAddress: SocketAddress? { Socket.localAddress(of: socket.raw) }

    /// Performs the joining machine's side of the handshake. TLS starts only if the node replies with `proceed`.
    package func present(_ token: JoinToken) throws(Failure) -> Greeting {
        var writer = BinaryWriter()
        writer.write(raw: NonRaftConnectionPreface.bytes(Self.tag))
        writer.write(token.id)
        try write(writer.bytes)
        guard let greeting = Greeting(rawValue: try read(exactly: 1)[0]) else {
            throw Failure(description: "this is not the Raft port of a gwnode cluster")
        }
        guard greeting == .proceed else { return greeting }
        try startTLS { () throws(TLSError) in
            let client = try TLSClientContext(token.key)
            return (client, try InMemoryTLSConnection(connectingTo: "0.0.0.0", as: client))
        }
        return greeting
    }

    /// Reads the ID that follows the preface.
    func readTokenID() throws(Failure) -> JoinToken.ID {
        JoinToken.ID(try read(exactly: 8).reversed().reduce(0) { $0 << 8 | UInt64($1) })
    }

    func decline(_ greeting: Greeting) throws(Failure) { try write([greeting.rawValue]) }

    /// Performs the node's side of the handshake.
    func accept(_ token: JoinToken) throws(Failure) {
        try write([Greeting.proceed.rawValue])
        try startTLS { () throws(TLSError) in
            let server = try TLSServerContext(token.key)
            return (server, try InMemoryTLSConnection(serving: server))
        }
    }

    package func send(_ message: [UInt8]) throws(Failure) {
        var writer = BinaryWriter()
        writer.write(bytes: message)
        try withSession { session throws(TLSError) in try session.send(writer.bytes) }
    }

    package func receive() throws(Failure) -> [UInt8] {
        while plaintext.count < 4 { try decryptMore() }
        let length = plaintext[..<4].reversed().reduce(0) { $0 << 8 | Int($1) }
        guard length <= Self.maxMessageBytes else { throw Failure(description: "the message is too long") }
        while plaintext.count < 4 + length { try decryptMore() }
        defer { plaintext.removeFirst(4 + length) }
        return Array(plaintext[4..<4 + length])
    }

    private func startTLS(_ make: () throws(TLSError) -> (AnyObject, InMemoryTLSConnection)) throws(Failure) {
        do throws(TLSError) { (context, session) = try make() } catch { throw Failure(description: "\(error)") }
        try withSession { session throws(TLSError) in try session.startHandshake() }
        while session?.state == .handshake { try decryptMore() }
    }

    private func decryptMore() throws(Failure) {
        let bytes = try read(upTo: 16 << 10)
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 1)
        defer { buffer.deallocate() }
        buffer.copyBytes(from: bytes)
        try withSession { session throws(TLSError) in
            try session.receive(UnsafeRawBufferPointer(buffer)) { plaintext += $0 }
        }
    }

    /// Runs a step of TLS and sends its output, which after a failure is an alert.
    private func withSession(_ body: (InMemoryTLSConnection) throws(TLSError) -> Void) throws(Failure) {
        guard let session else { preconditionFailure("messages follow the handshake") }
        var (failure, output): (TLSError?, [UInt8]) = (nil, [])
        do throws(TLSError) { try body(session) } catch { failure = error }
        session.takeOutput { output += $0 }
        try write(output)
        if let failure { throw Failure(description: "the other side does not know the token (\(failure))") }
    }

    private func read(exactly count: Int) throws(Failure) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count { bytes += try read(upTo: count - bytes.count) }
        return bytes
    }

    private func read(upTo limit: Int) throws(Failure) -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: limit)
        while true {
            try wait(for: .read)
            let count = retryingOnInterrupt { recv(socket.raw, &buffer, limit, Int32(MSG_DONTWAIT)) }
            if count > 0 { return Array(buffer[..<count]) }
            if count == 0 { throw Failure(description: "the other side closed the connection") }
            if errno != EAGAIN { throw Failure(description: SystemError.message(for: errno)) }
        }
    }

    private func write(_ bytes: [UInt8]) throws(Failure) {
        var remaining = bytes[...]
        while !remaining.isEmpty {
            try wait(for: .write)
            let count = remaining.withUnsafeBytes {
                Glibc.send(socket.raw, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
            }
            guard count >= 0 || errno == EAGAIN else { throw Failure(description: SystemError.message(for: errno)) }
            remaining = remaining.dropFirst(max(count, 0))
        }
    }

    private func wait(for events: EpollEvents) throws(Failure) {
        guard Instant.now() < deadline, !Poll.wait(for: socket.raw, events, until: deadline).isEmpty else {
            throw Failure(description: "timed out")
        }
    }
}
