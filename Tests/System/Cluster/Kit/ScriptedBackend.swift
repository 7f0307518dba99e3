import CLinux
import Glibc
import Ports
import Posix
import Synchronization

/// An in-process backend that sends scripted responses or simulates a failure mode. It has its own port and threads,
/// and counts the requests that it receives.
final class ScriptedBackend: Sendable {
    enum FailureMode: CaseIterable {
        /// Responds after two seconds.
        case slow
        /// Reads a request and resets the connection.
        case resetting
        /// Responds with bytes that are not HTTP.
        case garbage
        /// Accepts no connections, and has a full accept queue.
        case notAccepting
        /// Responds with 503 immediately.
        case unavailable
    }

    /// Handles one request. Returns false to close the connection.
    private typealias Script = @Sendable (_ request: String, _ connection: Int32) -> Bool

    private let script: Script
    private let acceptor: Acceptor
    private let count = Atomic<Int>(0)
    /// The connections that fill the accept queue in the mode `notAccepting`.
    private let fillers: [Int32]

    convenience init(_ mode: FailureMode) throws {
        try self.init(accepts: mode != .notAccepting) { _, connection in Self.simulate(mode, connection) }
    }

    convenience init(responding makeResponse: @escaping @Sendable (_ request: String) -> String) throws {
        try self.init(accepts: true) { Self.send(makeResponse($0), $1) }
    }

    private init(accepts: Bool, _ script: @escaping Script) throws {
        self.script = script
        let acceptor = try Acceptor(backlog: accepts ? 4096 : 0)
        self.acceptor = acceptor
        fillers = try accepts ? [] : (0..<4).map { _ in try Socket.startConnecting(to: acceptor.address).take() }
        guard accepts else { return }
        try acceptor.serve { [self] connection in
            serve(connection)
            close(connection)
        }
    }

    var address: SocketAddress { acceptor.address }
    var requestCount: Int { count.load(ordering: .relaxed) }

    /// Refuses connections from now on.
    func stop() {
        acceptor.stop()
        for filler in fillers { close(filler) }
    }

    private func serve(_ connection: Int32) {
        var bytes = [UInt8](repeating: 0, count: 16_384)
        // In these tests, each read returns exactly one complete request.
        while case let length = recv(connection, &bytes, bytes.count, 0), length > 0 {
            count.add(1, ordering: .relaxed)
            if !script(String(decoding: bytes[..<length], as: UTF8.self), connection) { return }
        }
    }

    private static func simulate(_ mode: FailureMode, _ connection: Int32) -> Bool {
        switch mode {
        case .slow:
            _ = poll(nil, 0, 2_000)
            return send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlate", connection)
        case .resetting: Socket.resetOnClose(connection)
        case .garbage: _ = send("\u{16}\u{3}\u{1} this is not HTTP\r\n\r\n", connection)
        case .unavailable: return send("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 4\r\n\r\nsick", connection)
        case .notAccepting: break
        }
        return false
    }

    private static func send(_ text: String, _ connection: Int32) -> Bool {
        var text = text
        return text.withUTF8 { Glibc.send(connection, $0.baseAddress!, $0.count, Int32(MSG_NOSIGNAL)) == $0.count }
    }
}
