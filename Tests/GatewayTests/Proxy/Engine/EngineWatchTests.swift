import Gateway
import Posix
import Testing

/// The events that each engine reports for a connection while no receive is pending.
@Suite struct EngineWatchTests {
    /// The peer sends `count` unrequested bytes before it closes. The engine buffers a small amount and leaves more in
    /// the kernel.
    @Test(arguments: EngineHarness.engines, [0, 4, 100_000]) func theEndIsToldOnce(_ engine: EngineKind, count: Int)
        throws
    {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("first")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "first"))
        bench.watch(ConnectionSlot(0))
        far.write(String(repeating: "x", count: count))
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        far.finish()
        #expect(try bench.await() == .ended(ConnectionSlot(0)))
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        var rest = 0
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        while case .received(_, let text) = try bench.await() {
            rest += text.utf8.count
            bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        }
        #expect(rest == count)
        #expect(bench.seen.last == .receivedEnd(ConnectionSlot(0)))
    }

    @Test(arguments: EngineHarness.engines) func theEndThatCameWithTheBytesIsTold(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("all")
        far.finish()
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "all"))
        bench.watch(ConnectionSlot(0))
        #expect(try bench.await() == .ended(ConnectionSlot(0)))
    }

    @Test(arguments: EngineHarness.engines) func aLongReceiveIsWatchedToo(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("body")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.capacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "body"))
        bench.watch(ConnectionSlot(0))
        far.finish()
        #expect(try bench.await() == .ended(ConnectionSlot(0)))
        bench.detach(ConnectionSlot(0))
        #expect(try bench.await() == .detached(ConnectionSlot(0)))
    }

    /// Input that precedes a request is not its response, whether the input is unread, already received by the kernel
    /// for the engine, or still in the socket's queue.
    @Test(arguments: EngineHarness.engines, ["", "held", "queued", "at last"])
    func whoHasSpokenIsNotAskedAgain(_ engine: EngineKind, surplus: String) throws {
        let bench = try EngineHarness.make(engine)
        // Slot 5 is in the range of backend connections.
        let far = try bench.adoptPair(as: ConnectionSlot(5))
        bench.receive(ConnectionSlot(5), limit: ScratchBuffer.headCapacity)
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        if surplus == "held" { bench.unread(surplus, ConnectionSlot(5)) }
        if surplus == "queued" { far.write(surplus) }
        bench.resume(ConnectionSlot(5))
        bench.receive(ConnectionSlot(5), limit: ScratchBuffer.headCapacity)
        let request = [UInt8](repeating: 0x72, count: surplus == "at last" ? 40_000 : 10)
        if surplus == "at last" { far.write(surplus) }
        #expect(bench.isDone(bench.send(request, ConnectionSlot(5))))
        if surplus.isEmpty {
            bench.settle(ConnectionSlot(5))
            #expect(far.read(request.count) {} == request.count)
            far.write("answer")
            #expect(try bench.await() == .received(ConnectionSlot(5), "answer"))
            return
        }
        #expect(try bench.await() == .notResumed(ConnectionSlot(5)))
        #expect(bench.isDone(bench.send(request, ConnectionSlot(5))))
        bench.receive(ConnectionSlot(5), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(5), surplus))
        bench.close(ConnectionSlot(5), .orderly)
        #expect(far.rest { try? bench.drain() } == "", "nothing was sent")
    }
}
