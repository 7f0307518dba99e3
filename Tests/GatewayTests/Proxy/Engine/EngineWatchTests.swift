import Gateway
import Posix
import Testing

/// The events that each engine reports for a connection while no receive is pending.
@Suite struct EngineWatchTests {
    /// The peer sends `count` unrequested bytes before it closes. The engine buffers a small amount and leaves more in
    /// the kernel.
    @Test(arguments: EngineBench.engines, [0, 4, 100_000]) func theEndIsToldOnce(_ engine: EngineChoice, count: Int)
        throws
    {
        let bench = try EngineBench.make(engine)
        let far = try bench.adoptPair(as: Slot(0))
        far.write("first")
        bench.receive(Slot(0), limit: Scratch.headCapacity)
        #expect(try bench.await() == .received(Slot(0), "first"))
        bench.watch(Slot(0))
        far.write(String(repeating: "x", count: count))
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        far.finish()
        #expect(try bench.await() == .ended(Slot(0)))
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        var rest = 0
        bench.receive(Slot(0), limit: Scratch.headCapacity)
        while case .received(_, let text) = try bench.await() {
            rest += text.utf8.count
            bench.receive(Slot(0), limit: Scratch.headCapacity)
        }
        #expect(rest == count)
        #expect(bench.seen.last == .receivedEnd(Slot(0)))
    }

    @Test(arguments: EngineBench.engines) func theEndThatCameWithTheBytesIsTold(_ engine: EngineChoice) throws {
        let bench = try EngineBench.make(engine)
        let far = try bench.adoptPair(as: Slot(0))
        far.write("all")
        far.finish()
        bench.receive(Slot(0), limit: Scratch.headCapacity)
        #expect(try bench.await() == .received(Slot(0), "all"))
        bench.watch(Slot(0))
        #expect(try bench.await() == .ended(Slot(0)))
    }

    @Test(arguments: EngineBench.engines) func aLongReceiveIsWatchedToo(_ engine: EngineChoice) throws {
        let bench = try EngineBench.make(engine)
        let far = try bench.adoptPair(as: Slot(0))
        far.write("body")
        bench.receive(Slot(0), limit: Scratch.capacity)
        #expect(try bench.await() == .received(Slot(0), "body"))
        bench.watch(Slot(0))
        far.finish()
        #expect(try bench.await() == .ended(Slot(0)))
        bench.detach(Slot(0))
        #expect(try bench.await() == .detached(Slot(0)))
    }

    /// Input that precedes a request is not its response, whether the input is unread, already received by the kernel
    /// for the engine, or still in the socket's queue.
    @Test(arguments: EngineBench.engines, ["", "held", "queued", "at last"])
    func whoHasSpokenIsNotAskedAgain(_ engine: EngineChoice, surplus: String) throws {
        let bench = try EngineBench.make(engine)
        // Slot 5 is in the range of backend connections.
        let far = try bench.adoptPair(as: Slot(5))
        bench.receive(Slot(5), limit: Scratch.headCapacity)
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        if surplus == "held" { bench.unread(surplus, Slot(5)) }
        if surplus == "queued" { far.write(surplus) }
        bench.resume(Slot(5))
        bench.receive(Slot(5), limit: Scratch.headCapacity)
        let request = [UInt8](repeating: 0x72, count: surplus == "at last" ? 40_000 : 10)
        if surplus == "at last" { far.write(surplus) }
        #expect(bench.isDone(bench.send(request, Slot(5))))
        if surplus.isEmpty {
            bench.settle(Slot(5))
            #expect(far.read(request.count) {} == request.count)
            far.write("answer")
            #expect(try bench.await() == .received(Slot(5), "answer"))
            return
        }
        #expect(try bench.await() == .notResumed(Slot(5)))
        #expect(bench.isDone(bench.send(request, Slot(5))))
        bench.receive(Slot(5), limit: Scratch.headCapacity)
        #expect(try bench.await() == .received(Slot(5), surplus))
        bench.close(Slot(5), .orderly)
        #expect(far.rest { try? bench.drain() } == "", "nothing was sent")
    }
}
