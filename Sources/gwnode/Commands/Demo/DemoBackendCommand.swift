import CLinux
import Glibc
import HTTP
import Node
import Posix

/// The HTTP server that `gwnode demo` uses as a backend. It responds to every request with its name, in the body and in
/// `X-Backend`. It is single-threaded, supports keep-alive and pipelining, and discards request bodies.
struct DemoBackendCommand: Command {
    static let syntax = CommandSyntax(
        name: "demo-backend", section: .run,
        options: [
            .value("--listen", "IP:PORT", "Address to listen on."),
            .value("--name", "NAME", "Name in the response body and in X-Backend. Default: the address."),
        ],
        summary: "Runs a sample HTTP backend, for tests.",
        examples: [("gwnode demo-backend --listen 127.0.0.1:9001 --name b1", "Run a backend that responds with b1")])

    private let listen: SocketAddress
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        guard let text = arguments.value("--listen") else { throw UsageError("demo-backend needs --listen IP:PORT") }
        guard let address = SocketAddress(text) else {
            throw UsageError("--listen", text, isNot: "IP:PORT, such as 127.0.0.1:9001")
        }
        (listen, name) = (address, arguments.value("--name") ?? text)
        try ParsedArguments.requireWord(name, named: "--name")
    }

    func run() throws(CommandError) {
        ignoreSignalsOfFailedWrites()
        do throws(SystemError) {
            var server = try Server(address: listen, name: name)
            try server.run()
        } catch {
            throw CommandError(.failure, "\(error); \(error.hint)")
        }
    }

    private static let maxConnections = 10_000

    private struct Server: ~Copyable {
        private let poller: Poller
        private let listener: FileDescriptor
        private let name: String
        private var connections: [Int32: Connection] = [:]
        private let fields = HeaderFieldTable()

        init(address: SocketAddress, name: String) throws(SystemError) {
            let poller = try Poller()
            let listener = try Socket.listen(on: address)
            try poller.add(listener.raw, .read, token: UInt64(listener.raw))
            self.poller = poller
            self.listener = listener
            self.name = name
        }

        mutating func run() throws(SystemError) -> Never {
            while true {
                for index in 0..<(try poller.wait(timeoutMilliseconds: -1)) {
                    let descriptor = Int32(truncatingIfNeeded: poller.event(index).token)
                    if descriptor == listener.raw { try acceptAll() } else { serve(descriptor) }
                }
            }
        }

        private mutating func acceptAll() throws(SystemError) {
            var peer = SocketAddress(ip: IPAddress(v4: 0), port: 0)
            while let socket = try Socket.accept(from: listener.raw, peer: &peer) {
                guard connections.count < DemoBackendCommand.maxConnections else { continue }
                Socket.setNoDelay(socket.raw)
                try poller.add(socket.raw, .read, token: UInt64(socket.raw))
                let raw = socket.raw
                connections[raw] = Connection(socket: socket, name: name)
            }
        }

        private mutating func serve(_ descriptor: Int32) {
            guard let connection = connections[descriptor] else { return }
            if !connection.serve(fields) {
                poller.remove(descriptor)
                connections[descriptor] = nil
            } else if connection.hasPendingOutput != connection.isWatchedForWriting {
                connection.isWatchedForWriting = connection.hasPendingOutput
                try? poller.modify(
                    descriptor, connection.hasPendingOutput ? .write : .read, token: UInt64(descriptor))
            }
        }
    }

    private final class Connection {
        private let socket: FileDescriptor
        private let name: String
        private var input: [UInt8] = []
        private var output: [UInt8] = []
        private var body: BodyDecoder?
        private var progress = HeadParseProgress()
        private var closesAfterResponse = false
        var isWatchedForWriting = false

        init(socket: consuming FileDescriptor, name: String) {
            self.socket = socket
            self.name = name
        }

        var hasPendingOutput: Bool { !output.isEmpty }

        /// Handles a readiness event on the socket. Returns false if the connection should be closed.
        func serve(_ fields: borrowing HeaderFieldTable) -> Bool {
            if hasPendingOutput {
                guard flush() else { return false }
            } else {
                guard receive() else { return false }
                processInput(fields)
                guard flush() else { return false }
            }
            return hasPendingOutput || !closesAfterResponse
        }

        private func receive() -> Bool {
            var chunk = [UInt8](repeating: 0, count: 64 << 10)
            let count = retryingOnInterrupt { recv(socket.raw, &chunk, chunk.count, 0) }
            if count < 0 { return errno == EAGAIN }
            input += chunk[..<count]
            return count > 0
        }

        private func processInput(_ fields: borrowing HeaderFieldTable) {
            var consumed = 0
            input.withUnsafeMutableBytes { bytes in
                while !closesAfterResponse, consumed < bytes.count {
                    let remaining = UnsafeMutableRawBufferPointer(rebasing: bytes[consumed...])
                    guard let count = body == nil ? parseHead(remaining, fields) : discardBody(remaining) else { break }
                    consumed += count
                }
            }
            input.removeFirst(consumed)
        }

        /// Parses a request head and queues the response. Returns the number of bytes consumed, or nil if the head is
        /// incomplete.
        private func parseHead(_ bytes: UnsafeMutableRawBufferPointer, _ fields: borrowing HeaderFieldTable) -> Int? {
            switch RequestParser.parse(bytes, fields: fields, progress: &progress) {
            case .incomplete: return nil
            case .invalid(let error):
                respond(status: "\(error.status) Refused", text: "\(error.reason)\n", isHead: false, closes: true)
                return bytes.count
            case .complete(let head):
                progress = HeadParseProgress()
                if !head.traits.framing.isEmpty { body = BodyDecoder(head.traits.framing) }
                if head.traits.expectsContinue { output += "HTTP/1.1 100 Continue\r\n\r\n".utf8 }
                let path = String(decoding: bytes[head.path.range], as: UTF8.self)
                let isHead = head.traits.method == .head
                let text = "\(name) answered \(path)\n"
                respond(status: "200 OK", text: text, isHead: isHead, closes: !head.traits.isPersistent)
                return head.byteCount
            }
        }

        /// Discards request body bytes. Returns the number of bytes consumed, or nil if more input is needed.
        private func discardBody(_ bytes: UnsafeMutableRawBufferPointer) -> Int? {
            guard let progress = try? body?.decode(bytes) else {
                closesAfterResponse = true
                return bytes.count
            }
            if progress.isComplete { body = nil }
            return progress.consumed == 0 && !progress.isComplete ? nil : progress.consumed
        }

        private func respond(status: String, text: String, isHead: Bool, closes: Bool) {
            closesAfterResponse = closesAfterResponse || closes
            output += "HTTP/1.1 \(status)\r\nContent-Type: text/plain\r\nX-Backend: \(name)\r\n".utf8
            output += "Content-Length: \(text.utf8.count)\r\n\(closes ? "Connection: close\r\n" : "")\r\n".utf8
            if !isHead { output += text.utf8 }
        }

        /// Writes as much of `output` as the socket accepts. Returns false if the connection is broken.
        private func flush() -> Bool {
            while !output.isEmpty {
                let count = retryingOnInterrupt {
                    send(socket.raw, output, output.count, Int32(MSG_NOSIGNAL))
                }
                if count < 0 { return errno == EAGAIN }
                output.removeFirst(count)
            }
            return true
        }
    }
}
