import Glibc
import Posix

/// A blocking TCP connection that reads HTTP messages framed by Content-Length.
final class BlockingConnection {
    private static let headLimit = 1024
    private static let receiveTimeout = timeval(tv_sec: 30, tv_usec: 0)

    private let socket: FileDescriptor
    private var buffer = [UInt8](repeating: 0, count: 64 << 10)
    private var leftover: ArraySlice<UInt8> = []
    /// Whether the last read timed out.
    private(set) var hasTimedOut = false

    /// Connects to `address`, or returns nil on failure. `window` sets the receive buffer size in bytes, and `port`
    /// sets the source port.
    convenience init?(to address: SocketAddress, window: Int32? = nil, from port: UInt16? = nil) {
        let socket = FileDescriptor(owning: Glibc.socket(address.family, Int32(SOCK_STREAM.rawValue), 0))
        if var window { setsockopt(socket.raw, SOL_SOCKET, SO_RCVBUF, &window, socklen_t(MemoryLayout<Int32>.size)) }
        if let port {
            let source = SocketAddress(ip: IPAddress(address.ip.isIPv4 ? "0.0.0.0" : "::")!, port: port)
            guard source.withSockaddr({ bind(socket.raw, $0, $1) }) == 0 else { return nil }
        }
        guard address.withSockaddr({ connect(socket.raw, $0, $1) }) == 0 else { return nil }
        self.init(socket)
    }

    init(_ socket: consuming FileDescriptor) {
        var timeout = Self.receiveTimeout
        setsockopt(socket.raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        Socket.setNoDelay(socket.raw)
        self.socket = socket
    }

    /// The local port of the connection.
    var port: UInt16? { Socket.localAddress(of: socket.raw)?.port }

    func send(_ bytes: [UInt8]) -> Bool {
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes {
                Glibc.send(socket.raw, $0.baseAddress! + sent, $0.count - sent, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            sent += count
        }
        return true
    }

    struct ReceivedMessage {
        var startLine: Substring
        var body: [UInt8]
    }

    /// Returns the next message, or nil if the connection closes, fails or times out before the message is complete.
    func receive() -> ReceivedMessage? {
        var bytes: [UInt8] = []
        let headTerminator = Array("\r\n\r\n".utf8)
        var headEnd: Int?
        while headEnd == nil {
            guard readMore(&bytes) else { return nil }
            headEnd = bytes.prefix(Self.headLimit).indices.dropLast(3).first { index in
                bytes[index] == headTerminator[0] && bytes[index..<index + 4].elementsEqual(headTerminator)
            }
        }
        guard let headEnd else { return nil }
        let lines = String(decoding: bytes[..<headEnd], as: UTF8.self).split(separator: "\r\n")
        let lengths = lines.dropFirst().compactMap { line -> Int? in
            let parts = line.split(separator: ":", maxSplits: 1)
            guard parts[0].lowercased() == "content-length" else { return nil }
            return Int(parts[1].drop { $0 == " " })
        }
        let total = headEnd + 4 + (lengths.first ?? 0)
        bytes.reserveCapacity(total)
        while bytes.count < total {
            guard readMore(&bytes) else { return nil }
        }
        leftover = bytes[total...]
        return ReceivedMessage(startLine: lines[0], body: Array(bytes[headEnd + 4..<total]))
    }

    private func readMore(_ bytes: inout [UInt8]) -> Bool {
        if !leftover.isEmpty {
            bytes += leftover
            leftover = []
            return true
        }
        let count = recv(socket.raw, &buffer, buffer.count, 0)
        hasTimedOut = count < 0 && errno == EAGAIN
        guard count > 0 else { return false }
        bytes += buffer[..<count]
        return true
    }
}
