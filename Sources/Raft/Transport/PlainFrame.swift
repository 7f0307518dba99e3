import CLinux
import Glibc
import Posix

/// A plain heartbeat, or an answer to one, as it travels. Both are alike but for one byte, so they are written and read as a
/// whole and need no memory of their own. The codec of all messages makes the same bytes of them.
package struct PlainFrame {
    package var heartbeat: PlainHeartbeat
    package var isAnswer: Bool

    /// The kinds of the frame and the message, four numbers, and that nothing is lent or asked for.
    private static let bodySize = 2 + 4 * 8 + 1
    package static let size = Frame.headerSize + bodySize

    package init(_ heartbeat: PlainHeartbeat, isAnswer: Bool) {
        self.heartbeat = heartbeat
        self.isAnswer = isAnswer
    }

    /// Nil for whatever else there is in `bytes`.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count == Self.size, Self.number(UInt32.self, in: bytes, at: 0) == UInt32(Self.bodySize),
            bytes[8] == 5, bytes[9] == 5 || bytes[9] == 6, bytes[Self.size - 1] == 0,
            Self.number(UInt32.self, in: bytes, at: 4) == Checksum.of(bytes, from: Frame.headerSize)
        else { return nil }
        let term = Self.number(UInt64.self, in: bytes, at: 10)
        let round = Self.number(UInt64.self, in: bytes, at: 18)
        let sentAt = Self.number(UInt64.self, in: bytes, at: 26)
        let index = Self.number(UInt64.self, in: bytes, at: 34)
        guard term <= CodingLimit.largestTerm, max(round, sentAt, index) <= CodingLimit.largestNumber else {
            return nil
        }
        isAnswer = bytes[9] == 6
        heartbeat = PlainHeartbeat(
            term: Term(term), stamp: HeartbeatStamp(round: round, sentAt: Instant(nanoseconds: sentAt)),
            index: LogIndex(index))
    }

    private static func number<Value: FixedWidthInteger>(
        _: Value.Type, in bytes: UnsafeRawBufferPointer, at offset: Int
    ) -> Value {
        Value(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Value.self))
    }

    /// `bytes` are `size` long.
    package func write(into bytes: UnsafeMutableRawBufferPointer) {
        func put(_ value: some FixedWidthInteger, at offset: Int) {
            bytes.storeBytes(of: value.littleEndian, toByteOffset: offset, as: type(of: value))
        }
        put(UInt32(Self.bodySize), at: 0)
        put(UInt8(5), at: 8)
        put(UInt8(isAnswer ? 6 : 5), at: 9)
        put(heartbeat.term.number, at: 10)
        put(heartbeat.stamp.round, at: 18)
        put(heartbeat.stamp.sentAt.nanoseconds, at: 26)
        put(heartbeat.index.number, at: 34)
        put(UInt8(0), at: Self.size - 1)
        put(Checksum.of(UnsafeRawBufferPointer(bytes), from: Frame.headerSize), at: 4)
    }

    package var message: Message {
        isAnswer ? .heartbeatReply(HeartbeatReply(heartbeat)) : .heartbeat(Heartbeat(heartbeat))
    }
}

/// The short way of plain heartbeats, between the socket and the core.
extension Transport {
    struct Heard {
        var frame: PlainFrame
        var sender: NodeID
        var at: Instant
    }

    /// What came on that connection, if it is one plain frame. All else has been taken in as usual then, or is left to
    /// `handle`.
    func hear(_ token: UInt64, _ readiness: Readiness) -> Heard? {
        guard readiness == .read, let connection = connections[token], connection.phase == .open,
            case .accepted(let sender, .control) = connection.purpose
        else { return nil }
        let result = connection.read(using: scratch)
        // Not before: a leader must not seem to have been heard earlier than it spoke.
        let now = Instant.now()
        guard case .open = result, connection.output.isEmpty, let frame = connection.parser.nextPlain() else {
            takeIn(result, on: connection, at: now)
            lastRead = token
            return nil
        }
        links[sender]?.heard(at: now)
        return Heard(frame: frame, sender: sender, at: now)
    }

    /// It means more than it seemed to: `takeEvents` has it.
    func leave(_ heard: Heard) { events.append(.message(heard.frame.message, from: heard.sender)) }

    /// Sends it at once, or with the next `flush` when something waits before it.
    func send(_ frame: PlainFrame, to peer: NodeID) {
        guard let token = links[peer]?.control.openToken, let connection = connections[token],
            connection.send(frame)
        else {
            send(frame.message, to: peer)
            return
        }
        if !connection.output.isEmpty { unsent.append(connection) }
    }
}

extension Connection {
    /// False when it has to be queued as usual; then nothing was sent.
    fileprivate func send(_ frame: PlainFrame) -> Bool {
        guard !isSecured, output.isEmpty else { return false }
        return withUnsafeTemporaryAllocation(byteCount: PlainFrame.size, alignment: 8) { bytes in
            frame.write(into: bytes)
            let count = retryingOnInterrupt {
                Glibc.send(descriptor, bytes.baseAddress!, bytes.count, Int32(MSG_NOSIGNAL))
            }
            // What is wrong, `flush` finds out.
            guard count > 0 else { return false }
            if count < bytes.count { output.append(bytes[count...]) }
            return true
        }
    }
}
