import Admin
import CLinux
import Glibc
import Model
import Ports
import Posix
import Synchronization
import Testing
import gwnode

/// An admin API whose backend `10.0.0.2:80` fails its health checks in the first three status documents.
private final class RecoveringBackendAPI: Sendable {
    private let acceptor: Acceptor
    private let received = Lock<[String]>([])

    init() throws {
        let (down, up) = try (
            AdminResponse.json(SampleStatus.degraded()).body, AdminResponse.json(SampleStatus.healthy()).body
        )
        acceptor = try Acceptor()
        try acceptor.serve { [self] connection in
            defer { close(connection) }
            var buffer = [UInt8](repeating: 0, count: 4096)
            guard recv(connection, &buffer, 3, Int32(MSG_WAITALL)) == 3 else { return }
            let method = String(decoding: buffer[..<3], as: UTF8.self)
            let count = received.withLock { methods in
                methods.append(method)
                return methods.count
            }
            let body: [UInt8] = method == "PUT" ? Array("{}".utf8) : count <= 3 ? down : up
            let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: \(body.count)\r\n\r\n"
            let response = Array(head.utf8) + body
            _ = send(connection, response, response.count, Int32(MSG_NOSIGNAL))
            // Closing with unread input would reset the connection.
            while recv(connection, &buffer, 4096, 0) > 0 {}
        }
    }

    var address: SocketAddress { acceptor.address }
    var methods: [String] { received.withLock { $0 } }

    func stop() { acceptor.stop() }
}

@Suite struct BackendEnableTests {
    /// Otherwise clients would reach a server that is still warming up.
    @Test func waitEnablesABackendOnlyAfterItHasBecomeHealthy() throws {
        let api = try RecoveringBackendAPI()
        defer { api.stop() }
        try CommandList.parse(["backend", "enable", "app", "10.0.0.2:80", "--wait", "--admin", "\(api.address)"]).run()
        let requestsBeforeChange = try #require(api.methods.firstIndex(of: "PUT"))
        #expect(requestsBeforeChange > 3)
    }
}
