import CLinux
import Glibc
import Posix

/// One request to a name server and its response, on a socket of its own. Each has a random ID and source port, so
/// that an off-path attacker cannot forge the response.
final class DNSExchange {
    struct Failure: Error, CustomStringConvertible {
        let description: String

        init(_ description: String) { self.description = description }
        init(code: Int32) { description = SystemError.message(for: code).lowercased() }
    }

    /// The size of the receive buffer, which exceeds the size that queries offer.
    private static let maxDatagramBytes = 4096
    /// The maximum number of datagrams to read at a time, so that a flood cannot stall the thread.
    private static let maxDatagramsPerTurn = 16

    private let socket: FileDescriptor
    private let usesTCP: Bool
    private let match: ([UInt8]) -> DNSMessage?
    private var unsent: [UInt8]
    private var received: [UInt8] = []

    /// - Parameter match: Parses a message, or returns nil if it is not the response to `request`.
    init(
        _ request: [UInt8], to server: SocketAddress, usesTCP: Bool, match: @escaping ([UInt8]) -> DNSMessage?
    ) throws(Failure) {
        var framed = DNSWriter()
        framed.write(counted: request)
        let socket: FileDescriptor
        do throws(SystemError) {
            socket =
                if usesTCP { try Socket.startConnecting(to: server) } else { try Socket.connectDatagram(to: server) }
        } catch { throw Failure(code: error.code) }
        self.socket = socket
        self.usesTCP = usesTCP
        self.match = match
        unsent = usesTCP ? framed.bytes : request
    }

    static func asking(
        _ question: DNSQuestion, of server: SocketAddress, usesTCP: Bool, usesEDNS: Bool
    ) throws(Failure) -> DNSExchange {
        let id = UInt16.random(in: .min ... .max)
        return try DNSExchange(question.encoded(id: id, usesEDNS: usesEDNS), to: server, usesTCP: usesTCP) {
            DNSMessage($0, to: question, id: id)
        }
    }

    var descriptor: Int32 { socket.raw }

    /// The socket readiness to poll for: writable while part of the request is unsent, and readable afterwards.
    var interest: EpollEvents { unsent.isEmpty ? .read : .write }

    /// Sends the request or reads its response, as far as possible without blocking. Returns nil until the response is
    /// complete.
    func advance() throws(Failure) -> DNSMessage? {
        if unsent.isEmpty { return usesTCP ? try receiveStream() : try receiveDatagrams() }
        let code = Socket.pendingError(socket.raw)
        if code != 0 { throw Failure(code: code) }
        let count = retryingOnInterrupt { send(socket.raw, unsent, unsent.count, Int32(MSG_NOSIGNAL)) }
        if count < 0, errno != EAGAIN { throw Failure(code: errno) }
        unsent.removeFirst(max(count, 0))
        return nil
    }

    /// Blocks until the response is complete.
    func response(within timeout: Nanoseconds) throws(Failure) -> DNSMessage {
        let deadline = Instant.now() + timeout
        while Instant.now() < deadline {
            if !Poll.wait(for: socket.raw, interest, until: deadline).isEmpty, let message = try advance() {
                return message
            }
        }
        throw Failure("no answer")
    }

    private func receiveDatagrams() throws(Failure) -> DNSMessage? {
        for _ in 0..<Self.maxDatagramsPerTurn {
            guard let datagram = try receive(atMost: Self.maxDatagramBytes) else { break }
            if let message = match(datagram) { return message }
        }
        return nil
    }

    private func receiveStream() throws(Failure) -> DNSMessage? {
        guard let bytes = try receive(atMost: 64 << 10) else { return nil }
        if bytes.isEmpty { throw Failure("closed the connection") }
        received += bytes
        guard received.count >= 2 else { return nil }
        let length = Int(received[0]) << 8 | Int(received[1])
        guard received.count >= 2 + length else { return nil }
        guard let message = match(Array(received[2..<2 + length])) else { throw Failure("invalid answer") }
        return message
    }

    /// Returns nil if nothing has arrived.
    private func receive(atMost limit: Int) throws(Failure) -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: limit)
        let count = retryingOnInterrupt { recv(socket.raw, &buffer, limit, 0) }
        if count >= 0 { return Array(buffer[..<count]) }
        if errno == EAGAIN { return nil }
        throw Failure(code: errno)
    }
}
