import Glibc
import Posix
import Testing
import VirtualIP
import Waiting

/// Moves real tunnels over the loopback interface. The test plays both ends and the gateway between them.
@Suite(.enabled(if: TCPRepairSocket.unavailabilityReason() == nil, "needs CAP_NET_ADMIN"))
final class TunnelRepairTests {
    private let client: FileDescriptor
    private let backend: FileDescriptor
    /// The gateway's sockets, which the test has to give away.
    private let tunnel: MigratedTunnel

    init() throws {
        let (front, back) = (try Self.connectedPair(), try Self.connectedPair())
        client = FileDescriptor(owning: front.dialed)
        backend = FileDescriptor(owning: back.accepted)
        let clientEnd = try #require(MigratedConnection(describing: front.accepted))
        tunnel = MigratedTunnel(
            TunnelOrigin(upstream: 1, client: clientEnd.peer, isTCP: true), client: clientEnd,
            backend: try #require(MigratedConnection(describing: back.dialed)))
    }

    private static func connectedPair() throws -> (dialed: Int32, accepted: Int32) {
        let listener = try Socket.listen(on: #require(SocketAddress("127.0.0.1:0")), options: .reusePort)
        var address = try #require(Socket.localAddress(of: listener.raw))
        let dialed = try Socket.startConnecting(to: address).take()
        try #require(isReady(dialed, POLLOUT) && isReady(listener.raw, POLLIN))
        return (dialed, try #require(try Socket.accept(from: listener.raw, peer: &address)?.take()))
    }

    private static func isReady(_ raw: Int32, _ events: Int32) -> Bool {
        var entry = pollfd(fd: raw, events: Int16(events), revents: 0)
        return poll(&entry, 1, 60_000) == 1
    }

    /// Waits for the acknowledgement, because a retransmission during the move would be answered with a reset.
    private func send(_ text: String, on raw: Int32, closing: Bool = false) throws {
        try #require(Glibc.send(raw, text, text.utf8.count, 0) == text.utf8.count)
        if closing { shutdown(raw, Int32(SHUT_WR)) }
        try #require(becomesTrue { Socket.isAllAcknowledged(raw) })
    }

    private func read(_ raw: Int32, atMost limit: Int = .max) throws -> String {
        var (bytes, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 1 << 16))
        while bytes.count < limit {
            try #require(Self.isReady(raw, POLLIN))
            let count = recv(raw, &buffer, min(buffer.count, limit - bytes.count), 0)
            if count == 0 { break }
            try #require(count > 0)
            bytes += buffer[..<count]
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Captures a tunnel, sends it through the messages of a planned move, and restores it.
    private func move(_ tunnel: MigratedTunnel) throws -> MigratedTunnel {
        let image = try #require(RepairedTunnel(capturing: tunnel)?.image)
        var received: TunnelOfferChunk?
        for chunk in TunnelOfferChunk.split(move: 1, [image]) {
            let message = ConnectionMigrationMessage.tunnels(chunk)
            #expect(try ConnectionMigrationMessage(decoding: message.encoded()) == message)
            if received?.append(chunk) == nil { received = chunk }
        }
        let arrived = try #require(try received?.contents().tunnels.first)
        #expect(arrived.offsets == image.offsets)
        return try #require(RepairedTunnel(restoring: arrived)?.resume())
    }

    @Test func bytesFromTheWorkerPrecedeThoseInTheKernel() throws {
        try send("in the kernel", on: client.raw)
        var departing = tunnel
        departing.client.socket.unread = [UInt8](repeating: 119, count: 2 << 20)
        let moved = try move(departing)
        defer { moved.reset() }
        #expect(try read(moved.client.socket.descriptor, atMost: 2 << 20).utf8.count == 2 << 20)
        #expect(try read(moved.client.socket.descriptor, atMost: 13) == "in the kernel")
    }

    @Test func aMoveDoesNotEnlargeTheReceiveBuffer() throws {
        var departing = tunnel
        departing.client.socket.unread = [UInt8](repeating: 119, count: 2 << 20)
        let size = try Socket.size(of: .receiving, tunnel.client.socket.descriptor)
        let moved = try move(departing)
        defer { moved.reset() }
        // The kernel itself may raise the size to what the queue takes.
        #expect(try Socket.size(of: .receiving, moved.client.socket.descriptor) < max(2 * size, 4 << 20))
    }

    @Test func aHalfClosedTunnelMovesTwice() throws {
        try send("last words", on: client.raw, closing: true)
        try send("earlier words", on: tunnel.backend.socket.descriptor, closing: true)
        let moved = try move(try move(tunnel))
        defer { moved.reset() }
        #expect(try read(moved.client.socket.descriptor) == "last words")
        #expect(try read(backend.raw) == "earlier words")
        try send("reply", on: backend.raw, closing: true)
        #expect(try read(moved.backend.socket.descriptor) == "reply")
        try send("reply", on: moved.client.socket.descriptor, closing: true)
        #expect(try read(client.raw) == "reply")
    }

    @Test(arguments: [false, true]) func theGuardKeepsATunnelUnlessBytesWereInTheProcess(losesBytes: Bool) throws {
        let (front, back) = (tunnel.client.socket.descriptor, tunnel.backend.socket.descriptor)
        try send("one", on: client.raw)
        _ = try read(front, atMost: 3)
        let baseline = try #require(
            TunnelBaseline(client: .init(front, input: 1, output: 0), backend: .init(back, input: 0, output: 2)))
        try send("one", on: back)

        let store = try DescriptorStore()
        let descriptors = withExtendedLifetime(try store.connect()) { $0.descriptors.map { dup($0) } }
        let guardStore = try GuardDescriptorStore(
            channel: VirtualIPGuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
        defer { guardStore.stop() }
        let backendSlot = DescriptorStore.backendSlot(for: 5)
        let guarded = GuardedTunnel(backendSlot: UInt32(backendSlot), origin: tunnel.origin, offsets: baseline.offsets)
        store.table.markIdle(backendSlot, generation: 1, consumed: DescriptorStoreTable.neverIdle)
        store.table.markIdle(
            5, generation: 2, consumed: store.table.describe(guarded, at: DescriptorStore.descriptionSlot(for: 5)))
        #expect(
            store.store(
                [back, front], [.init(slot: UInt32(backendSlot), generation: 1), .init(slot: 5, generation: 2)]))

        try send("two", on: client.raw)
        if losesBytes { _ = try read(front, atMost: 1) }
        for descriptor in tunnel.descriptors { close(descriptor) }
        let taken = guardStore.takeTunnels([tunnel.client.local.ip])
        #expect(taken.all == tunnel.flows)
        #expect(taken.intact.map(\.image.client.unread) == (losesBytes ? [] : [Array("two".utf8)]))
        let list = OrphanConnectionList([], taken.intact.map(\.image), open: Set(taken.all))
        #expect(list.ended.count == (losesBytes ? 2 : 0))
        #expect(try OrphanConnectionList(decoding: list.encoded()) == list)
    }
}
