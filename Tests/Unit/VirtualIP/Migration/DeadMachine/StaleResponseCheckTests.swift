import Posix
import Testing
import VirtualIP

@Suite struct StaleResponseCheckTests {
    /// These values make the comparisons wrap around.
    private static let (sendSequence, timestamp): (UInt32, UInt32) = (.max - 2, .max - 1)

    private let start = Instant.zero + .seconds(100)
    private var check = StaleResponseCheck(
        TCPConnectionImage(
            local: SocketAddress("10.0.0.100:80")!, peer: SocketAddress("192.0.2.7:5000")!,
            options: .init(
                maximumSegmentSize: 1460, windowScales: nil, hasSelectiveAcknowledgements: true, timestamp: 7),
            windows: .init(sendWL1: 0, send: 1000, maxWindow: 1000, receive: 1000, receiveUpdatedAt: 0),
            sendSequence: sendSequence, unacknowledged: [], unsentCount: 0, receiveSequence: 500, unread: []),
        received: 40, timestamp: timestamp)

    private func reply(
        echo: UInt32 = timestamp, received: UInt32 = 0, sackEnd: UInt32? = nil, payload: Int = 0,
        flags: TCPSegmentHeader.Flags = .acknowledgement
    ) -> TCPSegmentHeader {
        var segment = TCPSegmentHeader(
            from: 5000, to: 80, sequence: 540, acknowledgement: Self.sendSequence &+ received, flags: flags,
            timestamps: .init(value: 1, echo: echo), payloadLength: payload)
        segment.selectiveAckEnd = sackEnd.map { Self.sendSequence &+ $0 }
        return segment
    }

    @Test mutating func probesCarryTheNewTimeAndNoNewByte() {
        let segments = check.turn(at: start)
        #expect(segments.map(\.payloadLength) == [0, 1])
        for segment in segments {
            #expect(segment.sequence &+ UInt32(segment.payloadLength) == Self.sendSequence)
            #expect(segment.acknowledgement == 540 && segment.timestamps?.value == Self.timestamp)
        }
        #expect(check.turn(at: start).isEmpty && check.verdict == nil)
    }

    /// The probe's byte is a duplicate, which Linux reports in a SACK block.
    @Test(arguments: [0, 5] as [UInt32], [nil, 0] as [UInt32?])
    mutating func aClientWithoutStaleBytesPasses(later: UInt32, sackEnd: UInt32?) {
        check.handleSegment(reply(echo: Self.timestamp &+ later, sackEnd: sackEnd))
        #expect(check.verdict == .passed)
    }

    @Test mutating func onlyAnACKThatEchoesTheNewTimeCounts() {
        check.handleSegment(reply(echo: Self.timestamp &- StaleResponseCheck.clockJump))
        check.handleSegment(reply(payload: 40))
        #expect(check.verdict == nil)
    }

    @Test func aClientWithStaleBytesFails() {
        for segment in [reply(received: 1), reply(sackEnd: 3000), reply(flags: .reset)] {
            var check = check
            check.handleSegment(segment)
            check.handleSegment(reply())
            #expect(check.verdict == .failed)
        }
    }

    @Test mutating func aSilentClientIsProbedAgainAndThenFails() {
        let limit = ConnectionRebuildStateMachine.Limit.self
        let rounds = (0...UInt64(limit.maxProbes)).map { check.turn(at: start + limit.probeTimeout * $0).count }
        #expect(rounds == Array(repeating: 2, count: limit.maxProbes) + [0] && check.verdict == .failed)
    }

    @Test(arguments: [([], nil), ([9, 10], 10), ([.max - 1, .max, 50, 60, 10, 20], 60)] as [([UInt32], UInt32?)])
    func theHighestSACKEdgeIsParsed(edges: [UInt32], end: UInt32?) {
        var bytes = [UInt8](repeating: 0, count: 20) + [1, 1, 5, UInt8(2 + 4 * edges.count)]
        for edge in edges { withUnsafeBytes(of: edge.bigEndian) { bytes += $0 } }
        bytes[12] = UInt8(bytes.count / 4) << 4
        #expect(TCPSegmentHeader(parsing: bytes[...], total: bytes.count).map(\.selectiveAckEnd) == .some(end))
    }
}
