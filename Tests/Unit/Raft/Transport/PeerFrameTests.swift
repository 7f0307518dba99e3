import Posix
import Raft
import Testing

struct PeerFrameTests {
    private let hello = PeerHandshakeHello(
        cluster: "demo", from: NodeID(1), to: NodeID(2), incarnation: 7, lane: .bulk)

    private func body(_ frame: [UInt8]) throws -> [UInt8]? {
        var parser = PeerFrameParser()
        parser.maxBodyBytes = 8 << 20
        parser.append(frame)
        return try parser.next()
    }

    @Test(arguments: 0..<RandomMessageGenerator.kindCount)
    func everyMessageRoundTrips(kind: Int) throws {
        for seed in 0..<200 as Range<UInt64> {
            var samples = RandomMessageGenerator(random: RandomSource(seed: seed))
            let sent = PeerFrameBody.message(samples.message(kind: kind))
            let received = try PeerFrameBody.decode(try #require(try body(sent.encoded())))
            #expect(received == sent, "seed \(seed)")
        }
    }

    /// The fast path must write the same bytes as the regular encoder, and must not accept any other frame.
    @Test func fastPathFramesMatchTheRegularEncoding() throws {
        for seed in 0..<2000 as Range<UInt64> {
            var samples = RandomMessageGenerator(random: RandomSource(seed: seed))
            let message = samples.message(kind: seed % 2 == 0 ? 4 : 5)
            let bytes = PeerFrameBody.message(message).encoded()
            var parser = PeerFrameParser()
            parser.append(bytes)
            guard let frame = parser.nextFastPathFrame() else {
                let isFastPath =
                    switch message {
                    case .heartbeat(let heartbeat): heartbeat.grant == nil
                    case .heartbeatReply(let reply): reply.borrower == nil
                    default: false
                    }
                let body = try parser.next()
                #expect(!isFastPath, "seed \(seed)")
                #expect(body == Array(bytes[8...]))
                continue
            }
            let rest = try parser.next()
            #expect(rest == nil)
            #expect(frame.message == message)
            var written = [UInt8](repeating: 0xff, count: FastPathHeartbeatFrame.size)
            written.withUnsafeMutableBytes { frame.write(into: $0) }
            #expect(written == bytes)
            written[Int(seed) % written.count] ^= 1
            #expect(written.withUnsafeBytes { FastPathHeartbeatFrame($0) } == nil)
        }
    }

    @Test func nonRaftFramesRoundTrip() throws {
        let bodies: [PeerFrameBody] = [
            .hello(hello), .welcome(PeerHandshakeWelcome(from: NodeID(2), incarnation: 9)), .refusal("because"),
            .info([1, 2, 3]),
            .peerMessage([4, 5]),
            .removed,
        ]
        for sent in bodies { #expect(try PeerFrameBody.decode(try #require(try body(sent.encoded()))) == sent) }
    }

    @Test func longRefusalIsTruncatedAtACharacterBoundary() throws {
        let sent = PeerFrameBody.refusal(String(repeating: "é", count: 1000))
        guard case .refusal(let reason) = try PeerFrameBody.decode(try #require(try body(sent.encoded()))) else {
            Issue.record("not a refusal")
            return
        }
        #expect(reason.utf8.count <= 512)
        #expect(reason.hasPrefix("éééé"))
    }

    @Test func parsesFramesSplitAtAnyBoundary() throws {
        let frames = [PeerFrameBody.info([1]), .info([2, 2]), .hello(hello)].map { $0.encoded() }
        let stream = frames.flatMap { $0 }
        for size in 1...stream.count {
            var parser = PeerFrameParser()
            var found = 0
            for start in Swift.stride(from: 0, to: stream.count, by: size) {
                parser.append(stream[start..<min(start + size, stream.count)])
                while try parser.next() != nil { found += 1 }
            }
            #expect(found == 3, "pieces of \(size)")
        }
    }

    @Test func aWrongChecksumOrSizeIsRefused() throws {
        let frame = PeerFrameBody.info([1, 2, 3]).encoded()
        for offset in 4..<frame.count {
            var damaged = frame
            damaged[offset] ^= 1
            #expect(throws: BinaryDecodingError.self) { try body(damaged) }
        }
        var parser = PeerFrameParser()
        parser.append([0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0])
        #expect(throws: BinaryDecodingError.self) { try parser.next() }
        parser = PeerFrameParser()
        parser.append([0, 0, 0, 0, 0, 0, 0, 0])
        #expect(throws: BinaryDecodingError.self) { try parser.next() }
    }

    @Test func arbitraryBytesDoNotCrashTheDecoder() {
        for seed in 0..<3000 as Range<UInt64> {
            var samples = RandomMessageGenerator(random: RandomSource(seed: seed))
            _ = try? PeerFrameBody.decode(samples.bytes(upTo: 200))
            // A valid message with a few changed bytes reaches deeper into the decoder than random bytes do.
            var bytes = Array(
                PeerFrameBody.message(samples.message(kind: Int(seed) % RandomMessageGenerator.kindCount)).encoded()[
                    8...])
            for _ in 0...samples.random.next() % 4 {
                bytes[Int(samples.random.next() % UInt64(bytes.count))] = UInt8(
                    truncatingIfNeeded: samples.random.next())
            }
            _ = try? PeerFrameBody.decode(bytes)
            _ = try? PeerFrameBody.decode(Array(bytes.prefix(Int(samples.random.next() % UInt64(bytes.count)))))
        }
    }

    @Test func numbersThatWouldOverflowAreRefused() {
        let bodies: [PeerFrameBody] = [
            .message(.newerTerm(NewerTermNotice(term: Term(.max)))),
            .message(.heartbeat(Heartbeat(term: Term(1), stamp: .never, commit: LogIndex(.max)))),
            .message(
                .appendRequest(
                    AppendRequest(
                        term: Term(2), previous: LogPosition(term: Term(1), index: LogIndex(4)),
                        entries: [LogEntry(term: Term(2), index: LogIndex(6), payload: .noop)], commit: .zero))),
            .message(
                .snapshotChunk(
                    SnapshotChunk(
                        term: Term(2), last: .zero, membership: Membership(voters: []), totalBytes: 10, offset: 9,
                        bytes: [1, 2]))),
        ]
        for body in bodies {
            #expect(throws: BinaryDecodingError.self) { try PeerFrameBody.decode(Array(body.encoded()[8...])) }
        }
    }
}
