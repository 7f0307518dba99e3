import CLinux
import Glibc
import Posix

/// A simple blocking HTTP/1.1 client with a timeout on each read.
struct BlockingClient: ~Copyable {
    struct Response {
        var status: Int
        var fields: [String: String]
        var body: String
    }

    enum RequestError: Error {
        case connect(Int32)
        case send(Int32)
        /// The connection closed or timed out before the response was complete.
        case receive(Int32)
        case malformed(String)
    }

    private let socket: FileDescriptor
    private let address: SocketAddress
    private var buffer: [UInt8] = []

    init(_ address: SocketAddress, timeoutMilliseconds: Int = 10_000) throws(RequestError) {
        let raw = Glibc.socket(address.family, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard raw >= 0 else { throw .connect(errno) }
        let socket = FileDescriptor(owning: raw)
        // SO_SNDTIMEO also limits how long `connect` blocks.
        var timeout = timeval(
            tv_sec: timeoutMilliseconds / 1000, tv_usec: timeoutMilliseconds % 1000 * 1000)
        let size = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, size)
        setsockopt(raw, SOL_SOCKET, SO_SNDTIMEO, &timeout, size)
        Socket.setNoDelay(raw)
        guard address.withSockaddr({ connect(raw, $0, $1) }) == 0 else { throw .connect(errno) }
        self.socket = socket
        self.address = address
    }

    mutating func request(
        _ method: String = "GET", _ path: String, fields: [String: String] = [:], body: String = ""
    ) throws(RequestError) -> Response {
        try sendRequest(method, path, fields: fields, body: body)
        return try receiveResponse()
    }

    /// Sends a request without waiting for the response. Call `receiveResponse` to read it.
    func sendRequest(
        _ method: String = "GET", _ path: String, fields: [String: String] = [:], body: String = ""
    ) throws(RequestError) {
        var head = "\(method) \(path) HTTP/1.1\r\n"
        if fields["Host"] == nil { head += "Host: \(address)\r\n" }
        for (name, value) in fields { head += "\(name): \(value)\r\n" }
        if !body.isEmpty { head += "Content-Length: \(body.utf8.count)\r\n" }
        try send(Array((head + "\r\n" + body).utf8))
    }

    private func send(_ bytes: [UInt8]) throws(RequestError) {
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes {
                Glibc.send(socket.raw, $0.baseAddress! + sent, $0.count - sent, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { throw .send(errno) }
            sent += count
        }
    }

    mutating func receiveResponse() throws(RequestError) -> Response {
        let headTerminator: [UInt8] = Array("\r\n\r\n".utf8)
        var headEnd = 0
        while true {
            if let found = buffer.firstRange(of: headTerminator) {
                headEnd = found.lowerBound
                break
            }
            try readMore()
        }
        let lines = String(decoding: buffer[..<headEnd], as: UTF8.self).split(separator: "\r\n")
        let statusLine = lines[0].split(separator: " ")
        guard statusLine.count >= 2, let status = Int(statusLine[1]) else { throw .malformed(String(lines[0])) }
        var fields: [String: String] = [:]
        for line in lines.dropFirst() {
            guard let colon = line.firstIndex(of: ":") else { throw .malformed(String(line)) }
            let value = line[line.index(after: colon)...].drop { $0 == " " }
            fields[line[..<colon].lowercased()] = String(value)
        }
        guard let length = Int(fields["content-length"] ?? "") else { throw .malformed("no Content-Length") }
        let bodyStart = headEnd + 4
        while buffer.count < bodyStart + length { try readMore() }
        let body = String(decoding: buffer[bodyStart..<bodyStart + length], as: UTF8.self)
        buffer.removeFirst(bodyStart + length)
        return Response(status: status, fields: fields, body: body)
    }

    private mutating func readMore() throws(RequestError) {
        var chunk = [UInt8](repeating: 0, count: 65536)
        let count = retryingOnInterrupt { recv(socket.raw, &chunk, chunk.count, 0) }
        guard count > 0 else { throw .receive(count == 0 ? 0 : errno) }
        buffer += chunk[..<count]
    }

    /// Sends one GET request on a new connection.
    static func get(
        _ address: SocketAddress, _ path: String = "/", timeoutMilliseconds: Int = 10_000
    ) throws(RequestError) -> Response {
        var client = try BlockingClient(address, timeoutMilliseconds: timeoutMilliseconds)
        return try client.request("GET", path)
    }
}
