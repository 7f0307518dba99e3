import CLinux
import Gateway
import Glibc
import Ports
import Posix
import Testing
import VirtualIP

/// The contract of `Engine`, tested against every implementation.
@Suite struct EngineTests {
    static let engines = EngineHarness.engines

    @Test(arguments: engines) func bytesAndTheirEndArriveInOrder(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("hello")
        far.finish()
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "hello"))
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .receivedEnd(ConnectionSlot(0)))
    }

    @Test(arguments: engines) func unreadBytesComeAgainAtOnce(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("one two")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "one two"))
        bench.unread("two", ConnectionSlot(0))
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "two"))
    }

    @Test(arguments: engines) func aDetachedSocketGoesOnInAnotherSlotWithWhatNobodyAskedFor(
        _ engine: EngineKind
    ) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("used and not")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        _ = try bench.await()
        bench.unread(" and not", ConnectionSlot(0))
        bench.detach(ConnectionSlot(0))
        #expect(try bench.await() == .detached(ConnectionSlot(0)))
        let socket = bench.takeDetached(ConnectionSlot(0))
        #expect(socket.unread == Array(" and not".utf8))
        far.write("later")
        try bench.adopt(socket.descriptor, as: ConnectionSlot(1))
        bench.receive(ConnectionSlot(1), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(1), "later"))
        let next = try bench.adoptPair(as: ConnectionSlot(0))
        next.write("new")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "new"))
    }

    @Test(arguments: engines) func receiveMoreWaitsForNewBytesAndPutsUnreadOnesInFront(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("GET /")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        _ = try bench.await()
        bench.unread("GET /", ConnectionSlot(0))
        bench.receiveMore(ConnectionSlot(0))
        #expect(try bench.poll() == nil)
        far.write(" HTTP")
        #expect(try bench.await() == .received(ConnectionSlot(0), "GET / HTTP"))
    }

    @Test(arguments: engines) func moreThanOneReceiveHoldsIsReadOnWithoutAnotherEvent(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write(String(repeating: "x", count: ScratchBuffer.headCapacity + 10))
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        _ = try bench.await()
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), String(repeating: "x", count: 10)))
    }

    /// A connection that always has more input must not monopolise the engine.
    @Test(arguments: engines) func whoSendsLittleIsHeardBesideALongBody(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let (long, short) = (try bench.adoptPair(as: ConnectionSlot(0)), try bench.adoptPair(as: ConnectionSlot(1)))
        bench.receive(ConnectionSlot(1), limit: ScratchBuffer.headCapacity)
        var parts = 0
        var isHeard = false
        while !isHeard, parts < 500 {
            long.fill()
            bench.receive(ConnectionSlot(0), limit: 64 << 10)
            if parts == 10 { short.write("short") }
            switch try bench.await() {
            case .received(ConnectionSlot(0), _): parts += 1
            case .received(ConnectionSlot(1), "short"): isHeard = true
            case let other:
                Issue.record("\(other.debugDescription) after \(parts) parts")
                return
            }
        }
        #expect(parts < 60)
    }

    @Test(arguments: engines) func sendThatTheKernelDoesNotTakeIsFinishedLater(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        let block = [UInt8](repeating: 7, count: 200_000)
        var sent = 0
        while case .done = bench.send(block, ConnectionSlot(0)) { sent += block.count }
        #expect(bench.isSending(ConnectionSlot(0)))
        let arrived = far.read(sent + block.count) { try? bench.drain() }
        #expect(arrived == sent + block.count)
        #expect(bench.seen.contains(.sent(ConnectionSlot(0))))
        #expect(!bench.isSending(ConnectionSlot(0)))
    }

    @Test(arguments: engines) func spliceMovesItsBytesAndNoMore(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let source = try bench.adoptPair(as: ConnectionSlot(0))
        let target = try bench.adoptPair(as: ConnectionSlot(1))
        #expect(bench.splice(ConnectionSlot(0), to: ConnectionSlot(1), count: 300_000))
        let writer = try Thread(name: "writer") { source.write(String(repeating: "s", count: 300_000) + "rest") }
        #expect(target.read(300_000) { try? bench.drain() } == 300_000)
        #expect(bench.seen == [.spliced(ConnectionSlot(0))])
        writer.join()
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "rest"))
    }

    /// Bytes that the engine received ahead come first: either the splice moves them, or the splice is declined.
    @Test(arguments: engines) func bytesThatNobodyAskedForKeepTheirPlaceBeforeASplice(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let source = try bench.adoptPair(as: ConnectionSlot(0))
        let target = try bench.adoptPair(as: ConnectionSlot(1))
        source.write("head")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "head"))
        source.write("more")
        for _ in 0..<3 { #expect(try bench.poll() == nil) }
        if bench.splice(ConnectionSlot(0), to: ConnectionSlot(1), count: 4) {
            #expect(target.read(4) { try? bench.drain() } == 4)
        } else {
            bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
            #expect(try bench.await() == .received(ConnectionSlot(0), "more"))
        }
    }

    @Test(arguments: engines) func spliceTellsThatItsSourceEndedEarly(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let source = try bench.adoptPair(as: ConnectionSlot(0))
        let target = try bench.adoptPair(as: ConnectionSlot(1))
        #expect(bench.splice(ConnectionSlot(0), to: ConnectionSlot(1), count: 1000))
        source.write("only this")
        source.finish()
        #expect(try bench.await() == .receivedEnd(ConnectionSlot(0)))
        #expect(target.read(9) {} == 9)
    }

    @Test(arguments: engines) func closeIsTheLastCompletionAndFreesTheSlot(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("late")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        bench.close(ConnectionSlot(0), .orderly)
        #expect(try bench.await() == .closed(ConnectionSlot(0)))
        #expect(try bench.poll() == nil)
        let next = try bench.adoptPair(as: ConnectionSlot(0))
        next.write("new")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "new"))
    }

    @Test(arguments: engines) func connectionIsAcceptedConnectedAndReset(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        let address = Socket.localAddress(of: listener.raw)!
        try bench.accept(on: ListenerID(0), descriptor: listener.raw)
        try bench.connect(ConnectionSlot(0), to: address)
        let first = [try bench.await(), try bench.await()]
        #expect(first.contains(.connected(ConnectionSlot(0))))
        guard let peer = bench.accepted else {
            Issue.record("nothing was accepted: \(first)")
            return
        }
        try bench.adopt(peer, as: ConnectionSlot(1))
        #expect(bench.isDone(bench.send(Array("hello".utf8), ConnectionSlot(1))))
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "hello"))
        bench.close(ConnectionSlot(1), .reset)
        #expect(try bench.await() == .closed(ConnectionSlot(1)))
        #expect(try bench.await() == .reset(ConnectionSlot(0)))
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.capacity)
        #expect(try bench.await() == .receivedEnd(ConnectionSlot(0)) || bench.seen.last == .failed(ConnectionSlot(0), ECONNRESET))
    }

    @Test(arguments: engines) func refusedConnectIsReported(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        try bench.connect(ConnectionSlot(0), to: freeAddress())
        #expect(try bench.await() == .failed(ConnectionSlot(0), ECONNREFUSED))
    }

    @Test(arguments: engines) func finishAcceptingTakesWhatWaits(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        let address = Socket.localAddress(of: listener.raw)!
        try bench.accept(on: ListenerID(3), descriptor: listener.raw)
        bench.pauseAccepting(on: ListenerID(3))
        let waiting = (4..<7).map { ConnectionSlot(UInt32($0)) }
        for slot in waiting {
            try bench.connect(slot, to: address)
            #expect(try bench.await() == .connected(slot))
        }
        bench.finishAccepting(on: ListenerID(3))
        for _ in waiting { #expect(try bench.await() == .accepted(ListenerID(3))) }
        #expect(try bench.await() == .acceptFinished(ListenerID(3)))
    }

    @Test(arguments: engines) func manyShortMessagesOfTwoConnectionsAreToldApart(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let slots = [ConnectionSlot(0), ConnectionSlot(1)]
        let far = try slots.map { try bench.adoptPair(as: $0) }
        // The total exceeds the engine's buffers, and each message differs from its neighbours.
        for number in 0..<1000 {
            let text = "\(number) " + String(repeating: "m", count: number * 7 % 3000)
            far[number % 2].write(text)
            bench.receive(slots[number % 2], limit: ScratchBuffer.headCapacity)
            var received = ""
            while received.utf8.count < text.utf8.count, case .received(slots[number % 2], let part) = try bench.await()
            {
                received += part
                if received.utf8.count < text.utf8.count {
                    bench.receive(slots[number % 2], limit: ScratchBuffer.headCapacity)
                }
            }
            guard received == text else {
                Issue.record("message \(number) came as \(received.prefix(20))")
                return
            }
        }
    }

    @Test(arguments: engines) func burstThatNobodyWantsWaitsAndIsBounded(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        far.write("first")
        bench.receive(ConnectionSlot(0), limit: ScratchBuffer.headCapacity)
        #expect(try bench.await() == .received(ConnectionSlot(0), "first"))
        // This is far more than the engine receives ahead without being asked.
        let count = 32 << 20
        let kilobyte = String(repeating: "b", count: 1024)
        let writer = try Thread(name: "writer") { far.write(String(repeating: kilobyte, count: count / 1024)) }
        var total = 0
        while total < count {
            bench.receive(ConnectionSlot(0), limit: ScratchBuffer.capacity)
            guard case .received(_, let text) = try bench.await() else {
                Issue.record("\(total) bytes of \(count)")
                break
            }
            total += text.utf8.count
            for _ in 0..<3 { #expect(try bench.poll() == nil) }
        }
        writer.join()
        #expect(total == count)
    }

    @Test(arguments: engines) func sendsOfOneTurnKeepTheirOrder(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        var sent: [UInt8] = []
        // Send parts that are small enough to be batched, until the kernel accepts no more.
        for number in 0..<4096 {
            let part = [UInt8](repeating: UInt8(truncatingIfNeeded: number), count: 3000)
            sent += part
            guard bench.isDone(bench.send(part, ConnectionSlot(0))) else { break }
        }
        bench.settle(ConnectionSlot(0))
        #expect(bench.isSending(ConnectionSlot(0)))
        #expect(far.bytes(sent.count) { try? bench.drain() } == sent)
        #expect(bench.seen.contains(.sent(ConnectionSlot(0))))
        #expect(!bench.isSending(ConnectionSlot(0)))
    }

    /// Makes enough sends to be batched, including one that fails and one that would block.
    @Test(arguments: engines) func eachSendOfATurnHasAnOutcomeOfItsOwn(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let slots = (0..<7).map { ConnectionSlot($0) }
        var far: [SocketPairPeer?] = try slots.map { try bench.adoptPair(as: $0) }
        far[2] = nil
        let block = [UInt8](repeating: 0, count: 1000)
        var waiting = 0
        while true {
            let sent = Glibc.send(bench.descriptor(slots[4]), block, block.count, Int32(MSG_DONTWAIT))
            if sent < 0 { break }
            waiting += sent
        }
        for slot in slots { #expect(bench.isDone(bench.send(Array("to \(slot.index)".utf8), slot))) }
        while let seen = try bench.await(), seen != .failed(slots[2], EPIPE) {}
        #expect(bench.isSending(slots[4]))
        for (slot, far) in zip(slots, far) {
            guard let far else { continue }
            let before = slot == slots[4] ? waiting : 0
            let bytes = far.bytes(before + 4) { try? bench.drain() }
            #expect(String(decoding: bytes.dropFirst(before), as: UTF8.self) == "to \(slot.index)")
        }
        #expect(!bench.isSending(slots[4]))
    }

    @Test(arguments: engines) func finishComesAfterTheBytesOfItsTurn(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        let far = try bench.adoptPair(as: ConnectionSlot(0))
        #expect(bench.isDone(bench.send(Array("last words".utf8), ConnectionSlot(0))))
        bench.finishSending(ConnectionSlot(0))
        #expect(far.rest { try? bench.drain() } == "last words")
    }

    @Test(arguments: engines) func failedSendIsTold(_ engine: EngineKind) throws {
        let bench = try EngineHarness.make(engine)
        do { _ = try bench.adoptPair(as: ConnectionSlot(0)) }
        let outcome = bench.send(Array("nobody reads this".utf8), ConnectionSlot(0))
        bench.settle(ConnectionSlot(0))
        if case .failed(let code) = outcome {
            #expect(code == EPIPE)
        } else {
            while let seen = try bench.await(), seen != .failed(ConnectionSlot(0), EPIPE) {}
            #expect(bench.seen.last == .failed(ConnectionSlot(0), EPIPE))
        }
    }
}
