import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The events that each engine reports for a connection while no receive is pending.
@Suite struct EngineWatchTests {
    /// The peer sends `count` unrequested bytes before it closes. The engine buffers a small amount and leaves more in
    /// the kernel.
    @Test(arguments: EngineHarness.engines, [0, 4, 100_000]) func reportsPeerCloseOnce(
        _ engine: IOEngineKind, count: Int
    )
        throws
    {
        let harness = try EngineHarness.make(engine)
        let peer = try harness.adoptPair(as: ConnectionSlot(0))
        peer.write("first")
        harness.receive(ConnectionSlot(0), limit: ReceiveBufferLayout.headCapacity)
        #expect(try harness.waitForEvent() == .received(ConnectionSlot(0), "first"))
        harness.watchForPeerClose(ConnectionSlot(0))
        peer.write(String(repeating: "x", count: count))
        for _ in 0..<3 { #expect(try harness.poll() == nil) }
        peer.shutdownWrite()
        #expect(try harness.waitForEvent() == .peerClosed(ConnectionSlot(0)))
        for _ in 0..<3 { #expect(try harness.poll() == nil) }
        var remaining = 0
        harness.receive(ConnectionSlot(0), limit: ReceiveBufferLayout.headCapacity)
        while case .received(_, let text) = try harness.waitForEvent() {
            remaining += text.utf8.count
            harness.receive(ConnectionSlot(0), limit: ReceiveBufferLayout.headCapacity)
        }
        #expect(remaining == count)
        #expect(harness.events.last == .receivedEnd(ConnectionSlot(0)))
    }

    @Test(arguments: EngineHarness.engines) func reportsPeerCloseThatArrivedWithTheData(_ engine: IOEngineKind) throws {
        let harness = try EngineHarness.make(engine)
        let peer = try harness.adoptPair(as: ConnectionSlot(0))
        peer.write("all")
        peer.shutdownWrite()
        harness.receive(ConnectionSlot(0), limit: ReceiveBufferLayout.headCapacity)
        #expect(try harness.waitForEvent() == .received(ConnectionSlot(0), "all"))
        harness.watchForPeerClose(ConnectionSlot(0))
        #expect(try harness.waitForEvent() == .peerClosed(ConnectionSlot(0)))
    }

    @Test(arguments: EngineHarness.engines) func reportsPeerCloseAfterALargeReceive(_ engine: IOEngineKind) throws {
        let harness = try EngineHarness.make(engine)
        let peer = try harness.adoptPair(as: ConnectionSlot(0))
        peer.write("body")
        harness.receive(ConnectionSlot(0), limit: ReceiveBufferLayout.capacity)
        #expect(try harness.waitForEvent() == .received(ConnectionSlot(0), "body"))
        harness.watchForPeerClose(ConnectionSlot(0))
        peer.shutdownWrite()
        #expect(try harness.waitForEvent() == .peerClosed(ConnectionSlot(0)))
        harness.detach(ConnectionSlot(0))
        #expect(try harness.waitForEvent() == .detached(ConnectionSlot(0)))
    }

    /// Input that precedes a request is not its response, whether the input is unread, already received by the kernel
    /// for the engine, or still in the socket's queue.
    @Test(arguments: EngineHarness.engines, ["", "held", "queued", "at last"])
    func doesNotReuseConnectionWithUnsolicitedInput(_ engine: IOEngineKind, surplus: String) throws {
        let harness = try EngineHarness.make(engine)
        // Slot 5 is in the range of backend connections.
        let peer = try harness.adoptPair(as: ConnectionSlot(5))
        harness.receive(ConnectionSlot(5), limit: ReceiveBufferLayout.headCapacity)
        for _ in 0..<3 { #expect(try harness.poll() == nil) }
        if surplus == "held" { harness.unread(surplus, ConnectionSlot(5)) }
        if surplus == "queued" { peer.write(surplus) }
        harness.markReused(ConnectionSlot(5))
        harness.receive(ConnectionSlot(5), limit: ReceiveBufferLayout.headCapacity)
        let request = [UInt8](repeating: 0x72, count: surplus == "at last" ? 40_000 : 10)
        if surplus == "at last" { peer.write(surplus) }
        #expect(harness.isDone(harness.send(request, ConnectionSlot(5))))
        if surplus.isEmpty {
            harness.flushSends(ConnectionSlot(5))
            #expect(peer.readAndCount(request.count) {} == request.count)
            peer.write("answer")
            #expect(try harness.waitForEvent() == .received(ConnectionSlot(5), "answer"))
            return
        }
        #expect(try harness.waitForEvent() == .reuseFailed(ConnectionSlot(5)))
        #expect(harness.isDone(harness.send(request, ConnectionSlot(5))))
        harness.receive(ConnectionSlot(5), limit: ReceiveBufferLayout.headCapacity)
        #expect(try harness.waitForEvent() == .received(ConnectionSlot(5), surplus))
        harness.close(ConnectionSlot(5), .graceful)
        #expect(peer.readToEnd { try? harness.drain() } == "", "nothing was sent")
    }
}
