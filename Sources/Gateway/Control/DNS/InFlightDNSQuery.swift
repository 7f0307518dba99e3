import CLinux
import Glibc
import Posix

/// One DNS query in flight, with its own socket. Each query has a random ID and source port, so that an off-path
/// attacker cannot forge the response.
struct InFlightDNSQuery: ~Copyable {
    enum Progress {
        case pending
        case done(DNSResponse)
        case failed(String)
    }

    /// The size of the receive buffer, which exceeds any DNS response without EDNS.
    private static let maxDatagramBytes = 4096
    /// The maximum number of datagrams to read at a time, so that a flood cannot stall the thread.
    private static let maxDatagramsPerTurn = 16

    private let socket: FileDescriptor
    private let question: DNSQuestion
    private let id = UInt16.random(in: .min ... .max)
    private let usesTCP: Bool
    private var unsent: [UInt8]
    private var received: [UInt8] = []

    init(_ query: DNSResolver.Query) throws(SystemError) {
        question = query.question
        usesTCP = query.usesTCP
        unsent = question.encoded(id: id)
        if usesTCP {
            unsent = [UInt8(unsent.count >> 8), UInt8(truncatingIfNeeded: unsent.count)] + unsent
            socket = try Socket.startConnecting(to: query.server)
        } else {
            socket = try Socket.connectDatagram(to: query.server)
        }
    }

    var descriptor: Int32 { socket.raw }

    /// The socket readiness to poll for: writable while part of the DNS query is unsent, and readable afterwards.
    var interest: EpollEvents { unsent.isEmpty ? .read : .write }

    /// Sends the DNS query or reads its response, as far as possible without blocking.
    mutating func advance() -> Progress {
        if !unsent.isEmpty {
            let code = Socket.pendingError(socket.raw)
            if code != 0 { return Self.failure(code) }
            let count = retryingOnInterrupt { send(socket.raw, unsent, unsent.count, Int32(MSG_NOSIGNAL)) }
            if count < 0 { return errno == EAGAIN ? .pending : Self.failure(errno) }
            unsent.removeFirst(count)
            return .pending
        }
        return usesTCP ? receiveStream() : receiveDatagrams()
    }

    private static func failure(_ code: Int32) -> Progress { .failed(SystemError.message(for: code).lowercased()) }

    private func receiveDatagrams() -> Progress {
        var buffer = [UInt8](repeating: 0, count: Self.maxDatagramBytes)
        for _ in 0..<Self.maxDatagramsPerTurn {
            let count = retryingOnInterrupt { recv(socket.raw, &buffer, buffer.count, 0) }
            if count < 0 { return errno == EAGAIN ? .pending : Self.failure(errno) }
            if let response = DNSResponse(Array(buffer[..<count]), to: question, id: id) { return .done(response) }
        }
        return .pending
    }

    private mutating func receiveStream() -> Progress {
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        let count = retryingOnInterrupt { recv(socket.raw, &buffer, buffer.count, 0) }
        if count < 0 { return errno == EAGAIN ? .pending : Self.failure(errno) }
        if count == 0 { return .failed("closed the connection") }
        received += buffer[..<count]
        guard received.count >= 2 else { return .pending }
        let length = Int(received[0]) << 8 | Int(received[1])
        guard received.count >= 2 + length else { return .pending }
        return DNSResponse(Array(received[2..<2 + length]), to: question, id: id).map { .done($0) }
            ?? .failed("invalid answer")
    }
}
