import CLinux
import Glibc
import Posix

/// The wire form of a fast-path heartbeat or its reply. The two differ in one byte and have a fixed size, so they are
/// written and parsed without allocating. The general message codec produces identical bytes.
package struct FastPathHeartbeatFrame {
    package var heartbeat: FastPathHeartbeat
    package var isReply: Bool

    /// The size of a fast-path heartbeat's frame body: the frame type, the message type, four 64-bit numbers and a zero
    /// byte that marks the optional lending data as absent.
    private static let bodySize = 2 + 4 * 8 + 1
    package static let size = PeerFrame.headerSize + bodySize

    package init(_ heartbeat: FastPathHeartbeat, isReply: Bool) {
        self.heartbeat = heartbeat
        self.isReply = isReply
    }

    /// Returns nil unless `bytes` is exactly one valid fast-path frame.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count == Self.size, Self.number(UInt32.self, in: bytes, at: 0) == UInt32(Self.bodySize),
            bytes[8] == 5, bytes[9] == 5 || bytes[9] == 6, bytes[Self.size - 1] == 0,
            Self.number(UInt32.self, in: bytes, at: 4) == Checksum.of(bytes, from: PeerFrame.headerSize)
        else { return nil }
        let term = Self.number(UInt64.self, in: bytes, at: 10)
        let round = Self.number(UInt64.self, in: bytes, at: 18)
        let sentAt = Self.number(UInt64.self, in: bytes, at: 26)
        let index = Self.number(UInt64.self, in: bytes, at: 34)
        guard term <= RaftCodingLimits.maxTerm, max(round, sentAt, index) <= RaftCodingLimits.maxNumber else {
            return nil
        }
        isReply = bytes[9] == 6
        heartbeat = FastPathHeartbeat(
            term: Term(term), stamp: HeartbeatStamp(round: round, sentAt: Instant(nanoseconds: sentAt)),
            index: LogIndex(index))
    }

    private static func number<Value: FixedWidthInteger>(
        _: Value.Type, in bytes: UnsafeRawBufferPointer, at offset: Int
    ) -> Value {
        Value(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Value.self))
    }

    /// Encodes the frame into `bytes`, which must be `size` bytes long.
    package func write(into bytes: UnsafeMutableRawBufferPointer) {
        func put(_ value: some FixedWidthInteger, at offset: Int) {
            bytes.storeBytes(of: value.littleEndian, toByteOffset: offset, as: type(of: value))
        }
        put(UInt32(Self.bodySize), at: 0)
        put(UInt8(5), at: 8)
        put(UInt8(isReply ? 6 : 5), at: 9)
        put(heartbeat.term.number, at: 10)
        put(heartbeat.stamp.round, at: 18)
        put(heartbeat.stamp.sentAt.nanoseconds, at: 26)
        put(heartbeat.index.number, at: 34)
        put(UInt8(0), at: Self.size - 1)
        put(Checksum.of(UnsafeRawBufferPointer(bytes), from: PeerFrame.headerSize), at: 4)
    }

    package var message: RaftMessage {
        isReply ? .heartbeatReply(HeartbeatReply(heartbeat)) : .heartbeat(Heartbeat(heartbeat))
    }
}

/// The fast path for heartbeats between the socket and the Raft core.
extension PeerTransport {
    struct ReceivedHeartbeat {
        var frame: FastPathHeartbeatFrame
        var sender: NodeID
        var at: Instant
    }

    /// Reads from a connection and returns the data if it is exactly one fast-path frame. Anything else is either
    /// processed on the regular path or left for `handle`.
    func receiveFastPathFrame(_ token: UInt64, _ readiness: EpollEvents) -> ReceivedHeartbeat? {
        guard readiness == .read, let connection = connections[token], connection.phase == .open,
            case .accepted(let sender, .control) = connection.purpose
        else { return nil }
        let result = connection.read(using: scratch)
        // Read the clock after the socket. The recorded contact time must never be earlier than the time at which the
        // leader sent the heartbeat.
        let now = Instant.now()
        guard case .open = result, connection.output.isEmpty, let frame = connection.parser.nextFastPathFrame() else {
            handleReadResult(result, on: connection, at: now)
            alreadyReadToken = token
            return nil
        }
        links[sender]?.recordActivity(at: now)
        return ReceivedHeartbeat(frame: frame, sender: sender, at: now)
    }

    /// Queues a heartbeat that the core could not handle on the fast path, so that `drainEvents` returns it as a
    /// regular message.
    func deferToRegularPath(_ received: ReceivedHeartbeat) {
        events.append(.message(received.frame.message, from: received.sender))
    }

    /// Sends the frame immediately, or with the next `flush` if it has to be queued.
    func send(_ frame: FastPathHeartbeatFrame, to peer: NodeID) {
        guard let token = links[peer]?.control.openToken, let connection = connections[token],
            connection.send(frame)
        else {
            send(frame.message, to: peer)
            return
        }
        if !connection.output.isEmpty { connectionsToFlush.append(connection) }
    }
}

extension PeerConnection {
    /// Writes the frame directly to the socket. Returns false, having sent nothing, if the frame must go through the
    /// send queue.
    fileprivate func send(_ frame: FastPathHeartbeatFrame) -> Bool {
        guard !usesTLS, output.isEmpty, !isHolding else { return false }
        mayHaveUnacknowledgedData = true
        return withUnsafeTemporaryAllocation(byteCount: FastPathHeartbeatFrame.size, alignment: 8) { bytes in
            frame.write(into: bytes)
            let count = retryingOnInterrupt {
                Glibc.send(descriptor, bytes.baseAddress!, bytes.count, Int32(MSG_NOSIGNAL))
            }
            // Fall back to the send queue if nothing was written. Its next `flush` runs into the same socket error, if
            // any, and handles it.
            guard count > 0 else { return false }
            if count < bytes.count { output.append(bytes[count...]) }
            return true
        }
    }
}
