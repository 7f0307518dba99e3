import Posix

/// Makes sure that a client takes no byte of the former holder's response to a request that is about to be served again.
/// Both responses would start at the same sequence number, and the first may only be delayed.
///
/// The rebuilt socket's timestamp clock jumps ahead. A client that echoes the new time rejects all of the former holder's
/// segments from then on (PAWS, RFC 7323, section 5), and the same ACK shows whether it has accepted any before.
package struct StaleResponseCheck: Sendable {
    package enum Verdict: Sendable { case passed, failed }

    /// This is about three days: longer than a connection is idle, and well within the 24 days that PAWS can compare.
    package static let clockJump: UInt32 = 1 << 28

    package private(set) var verdict: Verdict?
    private let probe: TCPSegmentHeader
    private let sendSequence: UInt32
    private let timestamp: UInt32
    private var probesLeft: Int = ConnectionRebuildStateMachine.Limit.maxProbes
    private var nextProbe: Instant = .zero

    /// Without SACK, a client would not reveal segments that it has received out of order.
    static func isPossible(with options: TCPConnectionImage.Options) -> Bool {
        options.timestamp != nil && options.hasSelectiveAcknowledgements
    }

    /// - Parameters:
    ///   - received: The bytes that the rebuilt socket has. Linux ignores the timestamp of an outdated ACK.
    ///   - timestamp: The socket's clock after the jump.
    package init(_ image: TCPConnectionImage, received: Int, timestamp: UInt32) {
        (sendSequence, self.timestamp) = (image.sendSequence, timestamp)
        probe = TCPSegmentHeader(
            from: image.local.port, to: image.peer.port, sequence: image.sendSequence &- 1,
            acknowledgement: image.receiveSequence &+ UInt32(received),
            timestamps: TCPSegmentHeader.Timestamps(value: timestamp, echo: 0), payloadLength: 1)
    }

    /// Returns the segments to send now.
    package mutating func turn(at now: Instant) -> [TCPSegmentHeader] {
        guard verdict == nil, now >= nextProbe else { return [] }
        guard probesLeft > 0 else {
            verdict = .failed
            return []
        }
        probesLeft -= 1
        nextProbe = now + ConnectionRebuildStateMachine.Limit.probeTimeout
        // The RFC takes timestamps only from acceptable segments, and these get no reply if they are empty.
        var acknowledgement: TCPSegmentHeader = probe
        (acknowledgement.sequence, acknowledgement.payloadLength) = (sendSequence, 0)
        return [acknowledgement, probe]
    }

    package mutating func handleSegment(_ segment: TCPSegmentHeader) {
        guard verdict == nil else { return }
        guard segment.flags.isDisjoint(with: [.reset, .syn]) else { return verdict = .failed }
        guard segment.flags.contains(.acknowledgement), segment.payloadLength == 0,
            let echo = segment.timestamps?.echo, Int32(bitPattern: echo &- timestamp) >= 0
        else { return }
        let hasLaterBytes: Bool = segment.selectiveAckEnd.map { Int32(bitPattern: $0 &- sendSequence) > 0 } ?? false
        verdict = segment.acknowledgement == sendSequence && !hasLaterBytes ? .passed : .failed
    }
}
