import CLinux
import Glibc
import HTTP
import Model
import Ports
import Posix
import Testing
import gwnode

/// A server that accepts one connection and sends a canned response.
private final class OneShotServer {
    let address: HostPort
    private let thread: Thread

    init(_ response: String) throws {
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        address = HostPort(Socket.localAddress(of: listener.raw)!)
        let raw = listener.take()
        thread = try Thread(name: "one-answer") {
            let listener = FileDescriptor(owning: raw)
            var poll = pollfd(fd: listener.raw, events: Int16(POLLIN), revents: 0)
            var peer = SocketAddress(ip: IPAddress(v4: 0), port: 0)
            guard Glibc.poll(&poll, 1, 10_000) == 1,
                let connection = try? Socket.accept(from: listener.raw, peer: &peer)
            else { return }
            var request = pollfd(fd: connection.raw, events: Int16(POLLIN), revents: 0)
            guard Glibc.poll(&request, 1, 10_000) == 1 else { return }
            var buffer = [UInt8](repeating: 0, count: 65536)
            _ = recv(connection.raw, &buffer, buffer.count, 0)
            let bytes = Array(response.utf8)
            _ = Glibc.send(connection.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL))
        }
    }

    deinit { thread.join() }
}

private let call = AdminClientRequest(method: .get, target: "/", timeout: .seconds(10))

@Suite struct AdminExchangeTests {
    @Test func readsResponse() throws {
        let server = try OneShotServer(
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 412 No\r\nETag: \"7\"\r\nContent-Length: 3\r\n\r\nabc")
        let response = try AdminExchange.run(call, at: .tcp(server.address))
        #expect(response == AdminClientResponse(status: 412, entityTag: "\"7\"", body: Array("abc".utf8)))
    }

    @Test func resolvesHostNames() throws {
        let server = try OneShotServer("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        let named = HostPort(host: "localhost", port: server.address.port)
        #expect(try AdminExchange.run(call, at: .tcp(named)).status == 200)
    }

    /// Each invalid response fails promptly, with an error that gives the reason.
    @Test(arguments: [
        ("", "the server closed the connection before the response was complete"),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab",
            "the server closed the connection before the response was complete"
        ),
        ("SSH-2.0-OpenSSH\r\n\r\n", "not a gwnode admin API: the status line is not 'HTTP/1.x code reason'"),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n",
            "not a gwnode admin API: invalid response length"
        ),
        ("HTTP/1.1 200 OK\r\n\r\nab", "not a gwnode admin API: invalid response length"),
    ])
    func rejectsInvalidResponses(_ response: String, _ reason: String) throws {
        let server = try OneShotServer(response)
        #expect(throws: AdminExchangeError.noResponse(reason)) { try AdminExchange.run(call, at: .tcp(server.address)) }
    }

    @Test func refusedConnectionIsReportedAsNotSent() throws {
        let address = HostPort(freeAddress())
        #expect(throws: AdminExchangeError.notSent("Connection refused")) {
            try AdminExchange.run(call, at: .tcp(address))
        }
    }

    @Test func timesOutWithoutResponse() throws {
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        let address = HostPort(Socket.localAddress(of: listener.raw)!)
        let short = AdminClientRequest(method: .get, target: "/", timeout: .milliseconds(20))
        #expect(throws: AdminExchangeError.noResponse("response timed out")) {
            try AdminExchange.run(short, at: .tcp(address))
        }
    }
}
