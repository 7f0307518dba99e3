import CLinux
import Glibc
import Ports
import Posix
import Synchronization

/// A backend that counts requests and can delay its responses. Its pages expire after one second, except those under
/// /page/plain, which have no Cache-Control.
final class PageBackend: Sendable {
    private let acceptor: Acceptor
    private let state = Lock((requests: [String: Int](), isHeld: false))

    init() throws {
        acceptor = try Acceptor()
        try acceptor.serve { [self] connection in
            serve(connection)
            close(connection)
        }
    }

    var address: SocketAddress { acceptor.address }

    func stop() {
        holdResponses(false)
        acceptor.stop()
    }

    func requests(for path: String) -> Int { state.withLock { $0.requests[path] ?? 0 } }

    /// Starts or stops holding responses back. A response that was held has a `max-age` of one minute.
    func holdResponses(_ isHeld: Bool) { state.withLock { $0.isHeld = isHeld } }

    private func serve(_ connection: Int32) {
        var bytes = [UInt8](repeating: 0, count: 16_384)
        // In these tests, each read returns exactly one complete request.
        while true {
            let count = recv(connection, &bytes, bytes.count, 0)
            guard count > 0 else { return }
            let path = String(decoding: bytes[..<count], as: UTF8.self).split(separator: " ")[1]
            let isHeld = state.withLock { state in
                state.requests[String(path), default: 0] += 1
                return state.isHeld
            }
            while state.withLock({ $0.isHeld }) { _ = poll(nil, 0, 1) }
            let staleDirective = path.hasPrefix("/page/lenient") ? ", stale-while-revalidate=600" : ""
            let cacheControl =
                path.hasPrefix("/page/plain") ? "" : "Cache-Control: max-age=\(isHeld ? 60 : 1)\(staleDirective)\r\n"
            let text = "HTTP/1.1 200 OK\r\n\(cacheControl)Content-Length: 4\r\n\r\npage"
            guard Glibc.send(connection, text, text.utf8.count, Int32(MSG_NOSIGNAL)) == text.utf8.count else { return }
        }
    }
}

/// A client that sends and receives in separate steps, so that many requests can be in flight at once.
final class PageClient {
    private var client: BlockingClient

    init(_ address: SocketAddress) throws { client = try BlockingClient(address, timeoutMilliseconds: 30_000) }

    func send(_ path: String) throws { try client.sendRequest("GET", path, fields: ["Host": "shop.test"]) }
    func receiveResponse() throws -> BlockingClient.Response { try client.receiveResponse() }
}
