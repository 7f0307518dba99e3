import Glibc
import Namespaces
import Posix
import Testing
import VirtualIP
import Waiting

@Suite(.enabled(if: Namespace.unavailableReason == nil, Comment(rawValue: Namespace.unavailableReason ?? "")))
struct ConnectionLeftoverTests {
    @Test func inANamespace() throws {
        try Namespace.run(filter: "LeftoversAsRoot", .root)
    }
}

/// Runs as root in a network namespace. `ConnectionLeftoverTests` starts it.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside ConnectionLeftoverTests"))
struct LeftoversAsRoot {
    /// A gateway is killed and its address is removed before the kernel can deliver the FIN, which leaves the socket in
    /// FIN-WAIT-1.
    @Test(arguments: [SocketDiagnostics.ConnectionFate.resuming, .hasEnded])
    func destroysSocketStuckInFinWait1(fate: SocketDiagnostics.ConnectionFate) throws {
        try Self.ip("link", "set", "lo", "up")
        try Self.ip("address", "add", "10.9.0.9/32", "dev", "lo")
        let localIP = try #require(IPAddress("10.9.0.9"))
        let client: FileDescriptor
        let flow: ConnectionRebuildRecord.Flow
        do {
            let listener = try Socket.listen(on: SocketAddress(ip: localIP, port: 0))
            let address = try #require(Socket.localAddress(of: listener.raw))
            client = try Socket.startConnecting(to: address)
            flow = ConnectionRebuildRecord.Flow(local: address, peer: try #require(Socket.localAddress(of: client.raw)))
            var pollFD = pollfd(fd: listener.raw, events: Int16(POLLIN), revents: 0)
            try #require(poll(&pollFD, 1, 20_000) == 1)
            let accepted = FileDescriptor(owning: Glibc.accept(listener.raw, nil, nil))
            #expect(accepted.raw >= 0)
            try Self.ip("address", "delete", "10.9.0.9/32", "dev", "lo")
        }
        let diagnostics = try SocketDiagnostics()
        #expect(try Self.states(of: flow).contains("FIN-WAIT-1"))
        try diagnostics.destroyStaleSocket(flow, fate)
        switch fate {
        case .resuming: break
        case .hasEnded:
            // The socket is spared for a while, because the client may still acknowledge the FIN.
            let deadline = Instant.now() + .seconds(20)
            while try Self.states(of: flow).contains("FIN-WAIT-1"), .now() < deadline {
                try diagnostics.destroyStaleSocket(flow, fate)
            }
        }
        #expect(try !Self.states(of: flow).contains("FIN-WAIT-1"))
        try Self.ip("link", "set", "lo", "down")
        withExtendedLifetime(client) {}
    }

    @Test func suspendedOutputLeavesAnOrphanThatIsDestroyed() throws {
        try Self.ip("link", "set", "lo", "up")
        let (closed, open) = (try LoopbackConnection(), try LoopbackConnection())
        let servers = try [closed, open].map { try #require(MigratedConnection(owning: $0.detachServer())) }
        let filter = try OutgoingTCPResetFilter(interface: "eth0")
        try filter.restrictOutput(quiet: [], suspended: [closed.address.ip])
        close(servers[0].socket.descriptor)
        #expect(try Self.states(of: servers[0].flow).contains("FIN-WAIT-1"))
        try SocketDiagnostics().destroyOrphans(of: [closed.address.ip])
        #expect(try !Self.states(of: servers[0].flow).contains("FIN-WAIT-1"))
        #expect(try Self.states(of: servers[1].flow).contains("ESTAB"))
        try filter.restrictOutput(quiet: [], suspended: [])
        close(servers[1].socket.descriptor)
        withExtendedLifetime((closed, open)) {}
    }

    @Test func resetsAreSuppressedOnOtherInterfacesToo() throws {
        try Self.ip("link", "set", "lo", "up")
        let connection = try LoopbackConnection()
        let server = try #require(MigratedConnection(owning: connection.detachServer()))
        let filter = try OutgoingTCPResetFilter(interface: "eth0")
        try filter.restrictOutput(quiet: [server.local.ip], suspended: [])
        TCPRepairSocket.abandon(server.socket.descriptor)
        close(server.socket.descriptor)
        try connection.clientSendsWithoutWaiting("a")
        #expect(try Self.states(of: TCPFlow(local: server.peer, peer: server.local)).contains("ESTAB"))
        try filter.restrictOutput(quiet: [], suspended: [])
        #expect(try connection.clientReceives() == .failure(ECONNRESET))
    }

    /// TCP_DEFER_ACCEPT ignores the client's ACK, as if it had gone to another node.
    @Test(arguments: [SocketDiagnostics.ConnectionFate.resuming, .hasEnded])
    func halfOpenSocketMakesRoomForAMigratedConnection(fate: SocketDiagnostics.ConnectionFate) throws {
        try Self.ip("link", "set", "lo", "up")
        let listener = try Socket.listen(on: #require(SocketAddress("127.0.0.1:0")))
        try Socket.set(listener.raw, Int32(IPPROTO_TCP), TCP_DEFER_ACCEPT, 100)
        let address = try #require(Socket.localAddress(of: listener.raw))
        let client = try Socket.startConnecting(to: address)
        let flow = ConnectionRebuildRecord.Flow(local: address, peer: try #require(Socket.localAddress(of: client.raw)))
        try #require(becomesTrue { (try? Self.states(of: flow))?.contains("SYN-RECV") == true })
        try SocketDiagnostics().destroyStaleSocket(flow, fate)
        #expect(try Self.states(of: flow).contains("SYN-RECV") == (fate == .hasEnded))
        _ = consume client
        _ = consume listener
    }

    /// A node that comes back reports connections as lost which continue here, and a tunnel among them is half-closed.
    @Test func sparesHalfClosedSocketThatIsStillOpen() throws {
        try Self.ip("link", "set", "lo", "up")
        let listener = try Socket.listen(on: #require(SocketAddress("127.0.0.1:0")))
        let address = try #require(Socket.localAddress(of: listener.raw))
        let client = try Socket.startConnecting(to: address)
        let flow = ConnectionRebuildRecord.Flow(local: address, peer: try #require(Socket.localAddress(of: client.raw)))
        var pollFD = pollfd(fd: listener.raw, events: Int16(POLLIN), revents: 0)
        try #require(poll(&pollFD, 1, 20_000) == 1)
        let accepted = FileDescriptor(owning: Glibc.accept(listener.raw, nil, nil))
        shutdown(accepted.raw, Int32(SHUT_WR))
        try #require(becomesTrue { (try? Self.states(of: flow))?.contains("FIN-WAIT-2") == true })
        try SocketDiagnostics().destroyStaleSocket(flow, .hasEnded)
        #expect(try Self.states(of: flow).contains("FIN-WAIT-2"))
        _ = consume accepted
        _ = consume client
    }

    private static func ip(_ arguments: String...) throws {
        let outcome = try Program.run("ip", arguments)
        #expect(outcome.succeeded, "ip \(arguments): \(outcome.output)")
    }

    private static func states(of flow: ConnectionRebuildRecord.Flow) throws -> String {
        try Program.run("ss", ["-tan", "sport = :\(flow.local.port)"]).output
    }
}
