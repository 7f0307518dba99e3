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

    private static let own = IPAddress("127.0.0.1")!

    private let custody: DescriptorStore
    private let keeper: GuardDescriptorStore

    init() throws {
        custody = try DescriptorStore()
        custody.addresses = [Self.own]
        let end = try custody.begin()
        let descriptors = end.descriptors.map { dup($0) }
        keeper = try GuardDescriptorStore(
            channel: GuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
    }

    @Test func whatArrivedAndNobodyTookGoesAlong() throws {
        let connection = try begin("a request")
        try take("a request".utf8.count, connection)
        rest(connection, at: 0, generation: 1)
        try send("the next one", connection)
        let server = connection.server.raw
        #expect(becomesTrue { clinux_consumed_bytes(server) == 9 })
        let left = keeper.sortOut([Self.own]).atRest
        #expect(left.count == 1)
        var bytes = [UInt8](repeating: 0, count: 100)
        let count = left.first.map { recv($0, &bytes, bytes.count, 0) } ?? -1
        #expect(count > 0 && String(decoding: bytes[..<count], as: UTF8.self) == "the next one")
        left.forEach { close($0) }
    }

    /// Bytes that the gateway read from the kernel are lost with it, whether or not it processed them.
    @Test(arguments: [1, 5, 12]) func whatWasTakenSinceEndsTheConnection(count: Int) throws {
        let connection = try begin("a request")
        try take("a request".utf8.count, connection)
        rest(connection, at: 0, generation: 1)
        try send("the next one", connection)
        try take(count, connection)
        #expect(keeper.sortOut([Self.own]).atRest == [])
        let isEnded = isReset(connection)
        #expect(isEnded)
    }

    /// The RST may be lost, so the next holder must learn of the connection in order to reset the client.
    @Test func whatEndsIsNamed() throws {
        let connection = try begin("a request")
        rest(connection, at: 0, generation: 1)
        try take("a request".utf8.count, connection)
        let ends = [connection.server.raw, connection.client.raw].compactMap(Socket.localAddress)
        try #require(ends.count == 2)
        let (atRest, all) = keeper.sortOut([Self.own])
        #expect(atRest == [])
        #expect(all == [ConnectionRecord.Flow(local: ends[0], peer: ends[1])])
    }

    /// This also applies between sending a response and the next scan for idle connections.
    @Test func anAnsweredRequestThatWasNotNotedEndsTheConnection() throws {
        let connection = try begin("a request")
        rest(connection, at: 0, generation: 1)
        try take("a request".utf8.count, connection)
        #expect(keeper.sortOut([Self.own]).atRest == [])
        let isEnded = isReset(connection)
        #expect(isEnded)
    }

    /// The gateway has moved the connection elsewhere, so the guard must not touch it.
    @Test func whatWasWithdrawnIsLeftAlone() throws {
        let connection = try begin("")
        rest(connection, at: 0, generation: 1)
        custody.table.clear(0)
        #expect(keeper.sortOut([Self.own]).atRest == [])
        try send("hello", connection)
        try take(5, connection)
    }

    /// A new connection has reused the slot, but its descriptor has not reached the guard yet.
    @Test func aFormerOneIsNotTakenForItsSuccessor() throws {
        let former = try begin("")
        rest(former, at: 0, generation: 1)
        let next = try begin("")
        custody.table.rest(0, generation: 2, consumed: 0)
        #expect(keeper.sortOut([Self.own]).atRest == [])
        try send("hello", next)
        try take(5, next)
        withExtendedLifetime(former.client.raw) {}
    }

    // Helpers for the client and server ends.

    private func begin(_ text: String) throws -> StoredConnection {
        let listening = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        let own = Socket.localAddress(of: listening.raw)
        let address = try #require(own)
        let client = FileDescriptor(owning: Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0))
        let result = address.withSockaddr { connect(client.raw, $0, $1) }
        try #require(result == 0)
        var waiting = pollfd(fd: listening.raw, events: Int16(POLLIN), revents: 0)
        let count = poll(&waiting, 1, 20_000)
        try #require(count == 1)
        let connection = StoredConnection(client: client, server: FileDescriptor(owning: accept(listening.raw, nil, nil)))
        try send(text, connection)
        return connection
    }

    private func send(_ text: String, _ connection: borrowing StoredConnection) throws {
        let sent = Glibc.send(connection.client.raw, text, text.utf8.count, Int32(MSG_NOSIGNAL))
        try #require(sent == text.utf8.count)
    }

    private func take(_ count: Int, _ connection: borrowing StoredConnection) throws {
        var bytes = [UInt8](repeating: 0, count: count)
        let taken = recv(connection.server.raw, &bytes, count, Int32(MSG_WAITALL))
        try #require(taken == count)
    }

    /// Marks the connection as idle and stores it with the guard, as a worker does.
    private func rest(_ connection: borrowing StoredConnection, at place: Int, generation: UInt64) {
        custody.table.rest(
            place, generation: generation, consumed: clinux_consumed_bytes(connection.server.raw))
        let entry = DescriptorStore.Entry(place: UInt32(place), generation: generation)
        let isTaken = custody.entrust([connection.server.raw], [entry])
        #expect(isTaken)
    }

    private func isReset(_ connection: borrowing StoredConnection) -> Bool {
        var byte: UInt8 = 0
        return recv(connection.client.raw, &byte, 1, 0) < 0 && errno == ECONNRESET
    }
}
