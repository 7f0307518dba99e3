import CLinux
import Posix

/// The part of a `ConnectionRebuildRecord` that describes a tunnel. It stays valid however much the tunnel carries,
/// because both ends reveal their current sequence numbers when they are probed.
package struct TunnelRebuildRecord: Hashable, Sendable {
    /// A connection's options, and the sequence numbers that had been acknowledged and received at some time.
    package typealias End = ConnectionRebuildRecord.IdleState

    package var origin: TunnelOrigin
    package var offsets: TunnelSequenceOffsets
    package var client: End
    package var backend: End
    package var backendFlow: ConnectionRebuildRecord.Flow

    package init(
        _ origin: TunnelOrigin, offsets: TunnelSequenceOffsets, client: End, backend: End,
        backendFlow: ConnectionRebuildRecord.Flow
    ) {
        self.origin = origin
        self.offsets = offsets
        self.client = client
        self.backend = backend
        self.backendFlow = backendFlow
    }

    package init(_ image: TunnelImage) {
        func end(_ image: TCPConnectionImage) -> End {
            End(options: image.options, sendSequence: image.sendSequence, receiveSequence: image.readPosition)
        }
        self.init(
            image.origin, offsets: image.offsets, client: end(image.client), backend: end(image.backend),
            backendFlow: image.backend.flow)
    }
}

extension TunnelRebuildRecord: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(origin)
        writer.write(offsets)
        writer.write(client)
        writer.write(backend)
        writer.write(backendFlow)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        (origin, offsets) = (try reader.read(), try reader.read())
        (client, backend) = (try reader.read(), try reader.read())
        backendFlow = try reader.read()
    }
}

/// The state that is read once from a live tunnel's sockets in repair mode. Its records are derived from this and the
/// kernel's byte counters.
package struct TunnelBaseline: Sendable {
    /// A socket, with the bytes that the process holds on their way from and to it.
    package struct BufferedSocket {
        var descriptor: Int32
        var input: Int
        var output: Int

        package init(_ descriptor: Int32, input: Int, output: Int) {
            self.descriptor = descriptor
            self.input = input
            self.output = output
        }
    }

    package struct End: Sendable {
        fileprivate var initialSendSequence: UInt32
        fileprivate var initialReceiveSequence: UInt32
        fileprivate var maximumSegmentSize: UInt32

        /// Returns the connection's current state, or nil if it is no longer open in both directions.
        package func state(of descriptor: Int32) -> TunnelRebuildRecord.End? {
            var info = clinux_tcp_idle_info()
            guard clinux_tcp_is_established(descriptor, &info),
                let timestamp = try? TCPRepairSocket.timestamp(of: descriptor)
            else { return nil }
            return TunnelRebuildRecord.End(
                options: TCPConnectionImage.Options(info, maximumSegmentSize: maximumSegmentSize, timestamp: timestamp),
                sendSequence: initialSendSequence &+ UInt32(truncatingIfNeeded: info.sent),
                receiveSequence: initialReceiveSequence &+ UInt32(truncatingIfNeeded: info.received))
        }
    }

    private typealias Measurement = (end: End, readPosition: UInt32, writePosition: UInt32)
    private static let maxAttempts = 4

    package let offsets: TunnelSequenceOffsets
    package let client: End
    package let backend: End

    /// The caller must neither read nor write the sockets meanwhile. Fails for a half-closed tunnel, and if segments
    /// keep arriving during the measurement.
    package init?(client: BufferedSocket, backend: BufferedSocket) {
        guard let client = Self.measure(client), let backend = Self.measure(backend) else { return nil }
        (self.client, self.backend) = (client.end, backend.end)
        offsets = TunnelSequenceOffsets(
            toBackend: backend.writePosition &- client.readPosition,
            toClient: client.writePosition &- backend.readPosition)
    }

    private static func measure(_ socket: BufferedSocket) -> Measurement? {
        let raw = socket.descriptor
        for _ in 0..<maxAttempts {
            var (before, after) = (clinux_tcp_idle_info(), clinux_tcp_idle_info())
            guard clinux_tcp_is_established(raw, &before), !TCPRepairSocket.hasReceivedFIN(raw),
                let state = try? TCPRepairSocket.sequenceState(of: raw),
                let queues = try? TCPRepairSocket.queueLengths(of: raw), clinux_tcp_is_established(raw, &after)
            else { return nil }
            guard before.sent == after.sent, before.received == after.received else { continue }
            let end = End(
                initialSendSequence: state.send
                    &- UInt32(truncatingIfNeeded: UInt64(queues.unacknowledged) + after.sent),
                initialReceiveSequence: state.receive &- UInt32(truncatingIfNeeded: after.received),
                maximumSegmentSize: state.maximumSegmentSize)
            return (end, state.receive &- UInt32(queues.unread + socket.input), state.send &+ UInt32(socket.output))
        }
        return nil
    }
}

extension TCPConnectionImage.Options {
    /// - Parameter timestamp: Ignored if timestamps were not negotiated.
    package init(_ info: clinux_tcp_idle_info, maximumSegmentSize: UInt32, timestamp: UInt32) {
        func has(_ option: Int32) -> Bool { Int32(info.options) & option != 0 }
        let scales = TCPConnectionImage.WindowScales(sending: info.send_scale, receiving: info.receive_scale)
        self.init(
            maximumSegmentSize: maximumSegmentSize, windowScales: has(TCPI_OPT_WSCALE) ? scales : nil,
            hasSelectiveAcknowledgements: has(TCPI_OPT_SACK), timestamp: has(TCPI_OPT_TIMESTAMPS) ? timestamp : nil)
    }
}
