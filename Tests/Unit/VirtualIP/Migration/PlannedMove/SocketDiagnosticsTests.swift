import CLinux
import Glibc
import Posix
import Testing
import VirtualIP

@Suite struct SocketDiagnosticsTests {
    /// The list includes connections that have not been accepted yet, and IPv4 connections to a dual-stack listener.
    @Test(arguments: ["127.0.0.1:0", "[::1]:0", "[::]:0"])
    func listsOpenConnectionsByEndpoints(address: String) throws {
        let listener = try Socket.listen(on: #require(SocketAddress(address)), options: .reusePort)
        let port = try #require(Socket.localAddress(of: listener.raw)).port
        let local = SocketAddress(ip: try #require(IPAddress(address == "[::1]:0" ? "::1" : "127.0.0.1")), port: port)
        let client = try Socket.startConnecting(to: local)
        var pollFD = pollfd(fd: client.raw, events: Int16(POLLOUT), revents: 0)
        try #require(poll(&pollFD, 1, 20_000) == 1)
        let flow = ConnectionRebuildRecord.Flow(local: local, peer: try #require(Socket.localAddress(of: client.raw)))
        let diagnostics = try SocketDiagnostics()
        #expect(try diagnostics.flows(to: [local.ip]).contains(flow))
        #expect(try diagnostics.connectionCount(to: [local.ip]) >= 2)
        for fate in [SocketDiagnostics.ConnectionFate.resuming, .hasEnded] {
            try diagnostics.destroyStaleSocket(flow, fate)
            #expect(try diagnostics.flows(to: [local.ip]).contains(flow), "it is open")
            try diagnostics.destroyStaleSocket(.init(local: local, peer: local), fate)
        }
        #expect(try diagnostics.flows(to: [try #require(IPAddress("127.0.0.99"))]).isEmpty)
        withExtendedLifetime(listener) {}
        withExtendedLifetime(client) {}
    }
}
