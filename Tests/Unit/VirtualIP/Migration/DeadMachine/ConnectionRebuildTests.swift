import Posix
import Testing
import VirtualIP

private let service = IPAddress("10.0.0.100")!

private func record(_ number: UInt16, timestamp: UInt32? = nil) -> ConnectionRebuildRecord {
    ConnectionRebuildRecord(
        slot: UInt32(number), local: SocketAddress(ip: service, port: 80),
        peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: number),
        idleState: .init(
            options: .init(
                maximumSegmentSize: 1460, windowScales: .init(sending: 7, receiving: 5),
                hasSelectiveAcknowledgements: true, timestamp: timestamp),
            // These values make the sequence numbers wrap around.
            sendSequence: .max - 2, receiveSequence: .max - 4))
}

private func busy(_ number: UInt16) -> ConnectionRebuildRecord {
    var record = record(number)
    record.idleState = nil
    return record
}

extension ConnectionRebuildRecord {
    fileprivate var sendSequence: UInt32 { idleState?.sendSequence ?? 0 }
    fileprivate var receiveSequence: UInt32 { idleState?.receiveSequence ?? 0 }
}

private func response(
    _ record: ConnectionRebuildRecord, extraSent: Int32 = 0, extraReceived: Int32 = 0,
    flags: TCPSegmentHeader.Flags = .acknowledgement,
    timestamps: TCPSegmentHeader.Timestamps? = nil, payload: Int = 0
) -> TCPSegmentHeader {
    TCPSegmentHeader(
        from: record.peer.port, to: 80, sequence: record.receiveSequence &+ UInt32(bitPattern: extraSent),
        acknowledgement: record.sendSequence &+ UInt32(bitPattern: extraReceived), flags: flags, window: 500,
        timestamps: timestamps, payloadLength: payload)
}

@Suite struct ConnectionRebuildTests {
    private let start = Instant.zero + .seconds(100)

    private func deliver(
        _ rebuild: inout ConnectionRebuildStateMachine, _ segment: TCPSegmentHeader, of record: ConnectionRebuildRecord
    )
        -> ConnectionRebuildStateMachine.Action?
    {
        rebuild.handleSegment(segment, at: record.local.ip, from: record.peer.ip)
    }

    @Test func clientThatMatchesItsRecordIsRestored() {
        let one = record(1, timestamp: 50)
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        #expect(rebuild.turn(at: start) == [.probe(one)])
        let action = deliver(&rebuild, response(one, timestamps: .init(value: 9, echo: 777)), of: one)
        guard case .restore(let image, unacknowledged: 0) = action else {
            Issue.record("\(String(describing: action))")
            return
        }
        #expect(image.sendSequence == one.sendSequence && image.receiveSequence == one.receiveSequence)
        #expect(image.options.timestamp == 778, "beyond what the client has seen")
        #expect(image.windows.send == 500 << 7)
        #expect(!rebuild.isFinished)
        #expect(rebuild.turn(at: start) == [.allowResets(ending: [])])
        #expect(rebuild.isFinished && rebuild.nextDeadline == nil)
        #expect(rebuild.turn(at: start) == [])
        #expect(rebuild.outcome.restored == 1 && rebuild.outcome.ended == 0)
    }

    @Test func clientThatSentMoreIsRestoredAwaitingRetransmission() {
        let one = record(1, timestamp: 50)
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        _ = rebuild.turn(at: start)
        #expect(
            deliver(&rebuild, response(one, extraSent: 30, payload: 20), of: one) == nil, "says nothing of the rest")
        let reply = response(one, extraSent: 50, timestamps: .init(value: 9, echo: 50))
        guard case .restore(_, unacknowledged: 50) = deliver(&rebuild, reply, of: one) else {
            Issue.record("not heard")
            return
        }
    }

    @Test(arguments: [(nil, true), (50, false)] as [(UInt32?, Bool)])
    func requestIsNotRepeatedWithoutTimestampsAndSACK(timestamp: UInt32?, hasSACK: Bool) {
        var one = record(1, timestamp: timestamp)
        one.idleState?.options.hasSelectiveAcknowledgements = hasSACK
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        _ = rebuild.turn(at: start)
        #expect(deliver(&rebuild, response(one, extraSent: 50, timestamps: .init(value: 9, echo: 50)), of: one) == nil)
        #expect(rebuild.turn(at: start) == [.allowResets(ending: [one])])
    }

    /// Restoring in any of these cases would lose bytes or process them twice.
    @Test(arguments: [
        (0, 1), (0, -1), (50, 1), (-1, 0), (RetransmittedRequestCheck.maxBytes + 1, 0), (Int(Int32.max), 0),
        (Int(Int32.min), 0),
    ])
    func clientWithMismatchedSequenceNumbersIsReset(extraSent: Int, extraReceived: Int) {
        let one = record(1)
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        _ = rebuild.turn(at: start)
        #expect(
            deliver(&rebuild, response(one, extraSent: Int32(extraSent), extraReceived: Int32(extraReceived)), of: one)
                == nil)
        #expect(rebuild.turn(at: start) == [.allowResets(ending: [one])])
        #expect(rebuild.isFinished && rebuild.outcome.ended == 1 && rebuild.outcome.restored == 0)
    }

    @Test func busyConnectionsAreReset() {
        let (first, second) = (busy(1), busy(2))
        var alone = ConnectionRebuildStateMachine([first, second], at: start)
        #expect(alone.turn(at: start) == [.allowResets(ending: [first, second])])
        #expect(alone.isFinished && alone.outcome.ended == 2)
        #expect(deliver(&alone, response(first), of: first) == nil)

        let idle = record(3)
        var mixed = ConnectionRebuildStateMachine([first, idle], at: start)
        #expect(mixed.turn(at: start) == [.probe(idle)])
        #expect(deliver(&mixed, response(first), of: first) == nil, "nobody asked")
        #expect(deliver(&mixed, response(idle), of: idle) != nil)
        #expect(mixed.turn(at: start) == [.allowResets(ending: [first])])
        #expect(mixed.isFinished && mixed.outcome.ended == 1 && mixed.outcome.restored == 1)
    }

    @Test(arguments: [(900, 777, 901), (5, .max, 6), (.max, 5, 6)] as [(UInt32, UInt32, UInt32)])
    func clockContinuesFromTheLaterTimestamp(recorded: UInt32, echoed: UInt32, expected: UInt32) {
        let one = record(1, timestamp: recorded)
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        _ = rebuild.turn(at: start)
        let action = deliver(&rebuild, response(one, timestamps: .init(value: 9, echo: echoed)), of: one)
        var timestamp: UInt32?
        if case .restore(let image, _) = action { timestamp = image.options.timestamp }
        #expect(timestamp == expected)
    }

    @Test func missingTimestampOrFINCausesAReset() {
        let records = [record(1, timestamp: 5), record(2)]
        var rebuild = ConnectionRebuildStateMachine(records, at: start)
        _ = rebuild.turn(at: start)
        #expect(deliver(&rebuild, response(records[0]), of: records[0]) == nil)
        #expect(deliver(&rebuild, response(records[1], flags: [.acknowledgement, .fin]), of: records[1]) == nil)
        #expect(rebuild.turn(at: start) == [.allowResets(ending: records)])
        #expect(rebuild.outcome.ended == 2)
    }

    @Test func clientWithoutTheConnectionIsLeftAlone() {
        let records = [record(1), record(2)]
        var rebuild = ConnectionRebuildStateMachine(records, at: start)
        _ = rebuild.turn(at: start)
        #expect(deliver(&rebuild, response(records[0], flags: [.acknowledgement, .reset]), of: records[0]) == nil)
        #expect(deliver(&rebuild, response(records[1], flags: .syn), of: records[1]) == nil)
        #expect(rebuild.turn(at: start) == [.allowResets(ending: [])])
        #expect(rebuild.isFinished && rebuild.outcome.gone == 2)
    }

    @Test func silentClientIsProbedAgainAndThenReset() {
        let one = record(1)
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        var now = start
        for _ in 0..<ConnectionRebuildStateMachine.Limit.maxProbes {
            #expect(rebuild.turn(at: now) == [.probe(one)])
            #expect(rebuild.nextDeadline == now + ConnectionRebuildStateMachine.Limit.probeTimeout)
            now = now + ConnectionRebuildStateMachine.Limit.probeTimeout
        }
        #expect(rebuild.turn(at: now) == [.allowResets(ending: [one])])
        #expect(rebuild.outcome.ended == 1)
        #expect(deliver(&rebuild, response(one), of: one) == nil, "too late: its client has been told")
    }

    @Test func unsolicitedAndDuplicateResponsesAreIgnored() {
        let one = record(1)
        var rebuild = ConnectionRebuildStateMachine([one], at: start)
        #expect(deliver(&rebuild, response(one), of: one) == nil)
        _ = rebuild.turn(at: start)
        #expect(deliver(&rebuild, response(one), of: one) != nil)
        #expect(deliver(&rebuild, response(one), of: one) == nil)
        #expect(deliver(&rebuild, response(record(9)), of: record(9)) == nil, "nobody asked")
    }

    @Test func thousandsOfConnectionsGetTheTimeThatRestoringThemTakes() {
        var rebuild = ConnectionRebuildStateMachine((1...9000).map { record($0) }, at: start)
        var now = start
        while !rebuild.isFinished {
            for case .probe(let probed) in rebuild.turn(at: now) {
                _ = deliver(&rebuild, response(probed), of: probed)
                now = now + .microseconds(200)
            }
        }
        #expect(rebuild.outcome.restored == 9000)
    }

    /// For any segments in any order, a connection is restored only at its recorded sequence numbers, every connection
    /// gets exactly one outcome, and the rebuild finishes in about a second.
    @Test(arguments: UInt64(1)...200)
    func randomSegmentsKeepTheInvariants(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let count = 1 + random.below(600)
        let records = (0..<count).map { random.below(8) == 0 ? busy(UInt16($0 + 1)) : record(UInt16($0 + 1)) }
        var rebuild = ConnectionRebuildStateMachine(records, at: start)
        var now = start
        var restored: Set<ConnectionRebuildRecord.Flow> = []
        var ended: Set<ConnectionRebuildRecord.Flow> = []
        while !rebuild.isFinished {
            let actions = rebuild.turn(at: now)
            #expect(actions.count <= max(2 * Int(count) + 1, ConnectionRebuildStateMachine.Limit.burstSize))
            for action in actions {
                switch action {
                case .probe(let record): #expect(record.idleState != nil, "seed \(seed)")
                case .restore: Issue.record("without an answer, seed \(seed)")
                case .allowResets(let ending): ended = Set(ending.map(\.flow))
                }
            }
            for _ in 0..<random.below(80) {
                let one = records[Int(random.below(count))]
                let extraSent = random.below(2) == 0 ? 0 : Int32(bitPattern: random.below(.max))
                let extraReceived = random.below(2) == 0 ? 0 : Int32(random.below(3)) - 1
                let flags = TCPSegmentHeader.Flags(rawValue: random.below(3) == 0 ? UInt8(random.below(32)) : 0x10)
                let segment = response(
                    one, extraSent: extraSent, extraReceived: extraReceived, flags: flags, payload: Int(random.below(2))
                )
                guard case .restore(let image, let unacknowledged) = deliver(&rebuild, segment, of: one) else {
                    continue
                }
                #expect(
                    !rebuild.isFinished && one.idleState != nil && extraReceived == 0 && unacknowledged == extraSent
                        && segment.payloadLength == 0,
                    "seed \(seed)")
                #expect(image.peer == one.peer && restored.insert(one.flow).inserted, "seed \(seed)")
            }
            now = now + .milliseconds(UInt64(random.below(50)))
            #expect(now < start + .milliseconds(1100), "seed \(seed)")
        }
        #expect(restored.isDisjoint(with: ended), "seed \(seed)")
        #expect(restored.count == rebuild.outcome.restored && ended.count == rebuild.outcome.ended, "seed \(seed)")
        #expect(restored.count + ended.count + rebuild.outcome.gone == Int(count), "seed \(seed)")
    }
}

@Suite struct RetransmittedRequestTests {
    @Test(arguments: [
        "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n",
        "DELETE /x HTTP/1.1\r\nHost: a\r\n\r\n",
        // These heads are incomplete, so the dead machine cannot have acted on them.
        "", "P", "POST / HTTP/1.1\r\nHost: a\r\n", "GET / HTTP/1.1\r\nHost: a\r\n\r",
    ])
    func idempotentOrIncompleteRequestIsSafe(_ text: String) {
        #expect(RetransmittedRequestCheck.isSafeToProcess(Array(text.utf8)))
    }

    @Test(arguments: [
        "POST / HTTP/1.1\r\nHost: a\r\n\r\n", "PATCH / HTTP/1.1\r\nHost: a\r\n\r\n",
        "get / HTTP/1.1\r\nHost: a\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nab", "BREW / HTTP/1.1\r\nHost: a\r\n\r\n", "\r\n\r\n",
        // These contain more than one request, or part of a body.
        "GET / HTTP/1.1\r\nHost: a\r\n\r\nPOST / HTTP/1.1\r\nHost: a\r\n\r\n", "GET / HTTP/1.1\r\nHost: a\r\n\r\nG",
        "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nab",
    ])
    func otherRequestsAreUnsafe(_ text: String) {
        #expect(!RetransmittedRequestCheck.isSafeToProcess(Array(text.utf8)))
    }
}
