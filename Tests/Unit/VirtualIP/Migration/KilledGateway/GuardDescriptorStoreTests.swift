import CLinux
import Glibc
import Posix
import Testing
import VirtualIP
import Waiting

/// Tests how the guard treats stored connections when its gateway is killed at various points. The test plays both the
/// gateway and the client.
@Suite struct GuardDescriptorStoreTests {
    /// A connection that the gateway has stored with the guard.
    private struct StoredConnection: ~Copyable {
        let client: FileDescriptor
        /// The gateway's descriptor, which a gateway that was really killed would no longer have.
        let server: FileDescriptor
    }

    private static let localIP = IPAddress("127.0.0.1")!

    private let gatewayStore: DescriptorStore
    private let guardStore: GuardDescriptorStore

    init() throws {
        gatewayStore = try DescriptorStore()
        gatewayStore.addresses = [Self.localIP]
        let endpoint = try gatewayStore.connect()
        let descriptors = endpoint.descriptors.map { dup($0) }
        guardStore = try GuardDescriptorStore(
            channel: VirtualIPGuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
    }

    @Test func unreadBytesStayWithAnIdleConnection() throws {
        let connection = try openConnection("a request")
        try readAtServer("a request".utf8.count, connection)
        storeIdle(connection, at: 0, generation: 1)
        try send("the next one", connection)
        let server = connection.server.raw
        #expect(becomesTrue { clinux_consumed_bytes(server) == 9 })
        let idle = guardStore.takeIdleAndResetOthers([Self.localIP]).idle
        #expect(idle.count == 1)
        var bytes = [UInt8](repeating: 0, count: 100)
        let count = idle.first.map { recv($0, &bytes, bytes.count, 0) } ?? -1
        #expect(count > 0 && String(decoding: bytes[..<count], as: UTF8.self) == "the next one")
        idle.forEach { close($0) }
    }

    /// Bytes that the gateway read from the kernel are lost with it, whether or not it processed them.
    @Test(arguments: [1, 5, 12]) func bytesReadSinceIdleResetTheConnection(count: Int) throws {
        let connection = try openConnection("a request")
        try readAtServer("a request".utf8.count, connection)
        storeIdle(connection, at: 0, generation: 1)
        try send("the next one", connection)
        try readAtServer(count, connection)
        #expect(guardStore.takeIdleAndResetOthers([Self.localIP]).idle == [])
        let wasReset = isReset(connection)
        #expect(wasReset)
    }

    /// The RST may be lost, so the next holder must learn of the connection in order to reset the client.
    @Test func resetConnectionsAreListed() throws {
        let connection = try openConnection("a request")
        storeIdle(connection, at: 0, generation: 1)
        try readAtServer("a request".utf8.count, connection)
        let ends = [connection.server.raw, connection.client.raw].compactMap(Socket.localAddress)
        try #require(ends.count == 2)
        let (idle, all) = guardStore.takeIdleAndResetOthers([Self.localIP])
        #expect(idle == [])
        #expect(all == [ConnectionRebuildRecord.Flow(local: ends[0], peer: ends[1])])
    }

    /// This also applies between sending a response and the next scan for idle connections.
    @Test func requestServedSinceTheLastScanResetsTheConnection() throws {
        let connection = try openConnection("a request")
        storeIdle(connection, at: 0, generation: 1)
        try readAtServer("a request".utf8.count, connection)
        #expect(guardStore.takeIdleAndResetOthers([Self.localIP]).idle == [])
        let wasReset = isReset(connection)
        #expect(wasReset)
    }

    /// The gateway has moved the connection elsewhere, so the guard must not touch it.
    @Test func withdrawnConnectionIsLeftAlone() throws {
        let connection = try openConnection("")
        storeIdle(connection, at: 0, generation: 1)
        gatewayStore.table.clear(0)
        #expect(guardStore.takeIdleAndResetOthers([Self.localIP]).idle == [])
        try send("hello", connection)
        try readAtServer(5, connection)
    }

    /// A new connection has reused the slot, but its descriptor has not reached the guard yet.
    @Test func staleSocketIsNotMistakenForItsSlotsNewConnection() throws {
        let previous = try openConnection("")
        storeIdle(previous, at: 0, generation: 1)
        let next = try openConnection("")
        gatewayStore.table.markIdle(0, generation: 2, consumed: 0)
        #expect(guardStore.takeIdleAndResetOthers([Self.localIP]).idle == [])
        try send("hello", next)
        try readAtServer(5, next)
        withExtendedLifetime(previous.client.raw) {}
    }

    // Helpers for the client and server ends.

    private func openConnection(_ text: String) throws -> StoredConnection {
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        let bound = Socket.localAddress(of: listener.raw)
        let address = try #require(bound)
        let client = FileDescriptor(owning: Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0))
        let result = address.withSockaddr { connect(client.raw, $0, $1) }
        try #require(result == 0)
        var pollFD = pollfd(fd: listener.raw, events: Int16(POLLIN), revents: 0)
        let count = poll(&pollFD, 1, 20_000)
        try #require(count == 1)
        let connection = StoredConnection(
            client: client, server: FileDescriptor(owning: accept(listener.raw, nil, nil)))
        try send(text, connection)
        return connection
    }

    private func send(_ text: String, _ connection: borrowing StoredConnection) throws {
        let sent = Glibc.send(connection.client.raw, text, text.utf8.count, Int32(MSG_NOSIGNAL))
        try #require(sent == text.utf8.count)
    }

    private func readAtServer(_ count: Int, _ connection: borrowing StoredConnection) throws {
        var bytes = [UInt8](repeating: 0, count: count)
        let received = recv(connection.server.raw, &bytes, count, Int32(MSG_WAITALL))
        try #require(received == count)
    }

    /// Marks the connection as idle and stores it with the guard, as a worker does.
    private func storeIdle(_ connection: borrowing StoredConnection, at slot: Int, generation: UInt64) {
        gatewayStore.table.markIdle(
            slot, generation: generation, consumed: clinux_consumed_bytes(connection.server.raw))
        let entry = DescriptorStore.Entry(slot: UInt32(slot), generation: generation)
        let isStored = gatewayStore.store([connection.server.raw], [entry])
        #expect(isStored)
    }

    private func isReset(_ connection: borrowing StoredConnection) -> Bool {
        var byte: UInt8 = 0
        return recv(connection.client.raw, &byte, 1, 0) < 0 && errno == ECONNRESET
    }
}
