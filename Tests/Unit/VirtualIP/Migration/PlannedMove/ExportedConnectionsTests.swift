import Glibc
import Posix
import Testing
import VirtualIP

/// Tests connections that were offered to another node and then taken back.
@Suite(.enabled(if: TCPRepairSocket.unavailabilityReason() == nil, "needs CAP_NET_ADMIN"))
struct ExportedConnectionsTests {
    @Test func idleConnectionResumesLocally() throws {
        let pair = try LoopbackConnection()
        var exported = ExportedConnections([pair.address.ip], move: 7)
        exported.add(try pair.captureServer(), unread: [])
        #expect(exported.images.map(\.local) == [pair.address])
        let connections = exported.resumeLocally()
        try #require(connections.count == 1)
        let server = FileDescriptor(owning: connections[0].socket.descriptor)
        #expect(connections[0].local == pair.address && connections[0].socket.unread == [])
        #expect(send(server.raw, "still here", 10, 0) == 10)
        #expect(try pair.clientReceives() == .bytes("still here"))
    }

    /// The other node has these bytes too, so resuming here could process them twice.
    @Test func connectionWithBytesInTheWorkerIsReset() throws {
        let pair = try LoopbackConnection()
        var exported = ExportedConnections([pair.address.ip], move: 7)
        exported.add(try pair.captureServer(), unread: Array("GET".utf8))
        #expect(exported.images.map(\.unread) == [Array("GET".utf8)])
        #expect(exported.resumeLocally().isEmpty)
        #expect(try pair.clientReceives() == .failure(ECONNRESET))
    }

    @Test func connectionWithBytesInTheKernelIsReset() throws {
        let pair = try LoopbackConnection()
        try pair.clientSends("GET")
        var exported = ExportedConnections([pair.address.ip], move: 7)
        exported.add(try pair.captureServer(), unread: [])
        #expect(exported.images.map(\.unread) == [Array("GET".utf8)])
        #expect(exported.resumeLocally().isEmpty)
        #expect(try pair.clientReceives() == .failure(ECONNRESET))
    }
}

extension ExportedConnectionsTests {
    /// The other node has the keys too, so resuming here could use a nonce twice.
    @Test(arguments: [false, true]) func tlsConnectionResumesOnlyAsTheOnlyCopy(isOnlyCopy: Bool) throws {
        let pair = try LoopbackConnection()
        var exported = ExportedConnections([pair.address.ip], move: 7)
        exported.add(
            try pair.captureServer(), unread: [], tls: MigratedTLSSession(.init([1]), plaintext: [], unsent: []))
        #expect(exported.rebuildRecords.map(\.idleState) == [nil])
        let connections = exported.resumeLocally(isOnlyCopy: isOnlyCopy)
        #expect(connections.map { $0.socket.tls != nil } == (isOnlyCopy ? [true] : []))
        for connection in connections { close(connection.socket.descriptor) }
        #expect(try (pair.clientReceives() == .failure(ECONNRESET)) != isOnlyCopy)
    }
}
