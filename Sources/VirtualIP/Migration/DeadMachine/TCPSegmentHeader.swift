import Posix

/// The fields of a TCP header (RFC 9293, section 3.1), except for the checksum.
package struct TCPSegmentHeader: Equatable, Sendable {
    package struct Flags: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }
        package static let fin = Flags(rawValue: 0x01)
        package static let syn = Flags(rawValue: 0x02)
        package static let reset = Flags(rawValue: 0x04)
        package static let push = Flags(rawValue: 0x08)
        package static let acknowledgement = Flags(rawValue: 0x10)
    }

    /// The TCP timestamps option, TSval and TSecr (RFC 7323, section 3).
    package struct Timestamps: Equatable, Sendable {
        package var value: UInt32
        package var echo: UInt32

        package init(value: UInt32, echo: UInt32) {
            self.value = value
            self.echo = echo
        }
    }

    private enum Option {
        static let end: UInt8 = 0
        static let noOperation: UInt8 = 1
        static let selectiveAck: UInt8 = 5
        static let timestamps: UInt8 = 8
    }

    private static let headerBytes = 20
    private static let tcp: UInt8 = 6

    package var sourcePort: UInt16
    package var destinationPort: UInt16
    package var sequence: UInt32
    package var acknowledgement: UInt32
    package var flags: Flags
    /// The window field as it is on the wire, before window scaling.
    package var window: UInt16
    package var timestamps: Timestamps?
    /// The highest right edge of the SACK blocks (RFC 2018). It is parsed, but never encoded.
    package var selectiveAckEnd: UInt32?
    package var payloadLength: Int

    package init(
        from sourcePort: UInt16, to destinationPort: UInt16, sequence: UInt32, acknowledgement: UInt32,
        flags: Flags = .acknowledgement, window: UInt16 = .max, timestamps: Timestamps? = nil, payloadLength: Int = 0
    ) {
        self.sourcePort = sourcePort
        self.destinationPort = destinationPort
        self.sequence = sequence
        self.acknowledgement = acknowledgement
        self.flags = flags
        self.window = window
        self.timestamps = timestamps
        self.payloadLength = payloadLength
    }

    /// Creates a probe that makes the client respond with its current sequence numbers.
    ///
    /// For an idle connection, the probe carries one byte that the client has already received and so discards (RFC
    /// 9293, section 3.10.7.4); TCP stacks rate-limit their responses to empty segments. For a busy connection, no
    /// sequence number is known to be safe, so the probe is a SYN. The client never accepts it, and sends a challenge
    /// ACK about twice a second at most (RFC 5961, section 4.2).
    package init(probing record: ConnectionRebuildRecord) {
        let (source, destination) = (record.local.port, record.peer.port)
        if let idleState = record.idleState {
            self.init(
                from: source, to: destination, sequence: idleState.sendSequence &- 1,
                acknowledgement: idleState.receiveSequence,
                timestamps: idleState.options.timestamp.map { Timestamps(value: $0, echo: 0) }, payloadLength: 1)
        } else {
            self.init(from: source, to: destination, sequence: 0, acknowledgement: 0, flags: .syn)
        }
    }

    /// Parses the header of a segment that is `total` bytes long and starts with `bytes`. Returns nil if it is
    /// malformed.
    package init?(parsing bytes: ArraySlice<UInt8>, total: Int) {
        guard bytes.count >= Self.headerBytes else { return nil }
        let start = bytes.startIndex
        func readUInt16(_ offset: Int) -> UInt16 {
            UInt16(bytes[start + offset]) << 8 | UInt16(bytes[start + offset + 1])
        }
        func readUInt32(_ offset: Int) -> UInt32 { UInt32(readUInt16(offset)) << 16 | UInt32(readUInt16(offset + 2)) }
        let headerLength = Int(bytes[start + 12] >> 4) * 4
        guard headerLength >= Self.headerBytes, headerLength <= bytes.count, headerLength <= total else { return nil }
        self.init(
            from: readUInt16(0), to: readUInt16(2), sequence: readUInt32(4), acknowledgement: readUInt32(8),
            flags: Flags(rawValue: bytes[start + 13]), window: readUInt16(14), payloadLength: total - headerLength)
        var offset = Self.headerBytes
        while offset < headerLength, bytes[start + offset] != Option.end {
            if bytes[start + offset] == Option.noOperation {
                offset += 1
                continue
            }
            guard offset + 1 < headerLength else { return nil }
            let count = Int(bytes[start + offset + 1])
            guard count >= 2, offset + count <= headerLength else { return nil }
            if bytes[start + offset] == Option.timestamps, count == 10 {
                timestamps = Timestamps(value: readUInt32(offset + 2), echo: readUInt32(offset + 6))
            } else if bytes[start + offset] == Option.selectiveAck {
                let edges: [UInt32] = stride(from: offset + 6, through: offset + count - 4, by: 8).map(readUInt32)
                selectiveAckEnd = edges.max { Int32(bitPattern: $0 &- $1) < 0 }
            }
            offset += count
        }
    }

    /// Encodes the segment with its checksum and a payload of zeros.
    package func encoded(from source: IPAddress, to destination: IPAddress) -> [UInt8] {
        let optionBytes = timestamps == nil ? 0 : 12
        let count = Self.headerBytes + optionBytes + payloadLength
        var bytes: [UInt8] = []
        bytes.reserveCapacity(count + 1)
        func append(_ value: some FixedWidthInteger) { withUnsafeBytes(of: value.bigEndian) { bytes += $0 } }
        append(sourcePort)
        append(destinationPort)
        append(sequence)
        append(acknowledgement)
        append(UInt8((Self.headerBytes + optionBytes) / 4) << 4)
        append(flags.rawValue)
        append(window)
        append(UInt32(0))
        if let timestamps {
            bytes += [Option.noOperation, Option.noOperation, Option.timestamps, 10]
            append(timestamps.value)
            append(timestamps.echo)
        }
        bytes += [UInt8](repeating: 0, count: payloadLength)
        let pseudoHeader =
            source.networkBytes + destination.networkBytes + [0, Self.tcp, UInt8(count >> 8), UInt8(count & 0xff)]
        let padding: [UInt8] = count % 2 == 0 ? [] : [0]
        let sum = NeighbourPacket.internetChecksum(pseudoHeader + bytes + padding)
        bytes[16] = UInt8(sum >> 8)
        bytes[17] = UInt8(truncatingIfNeeded: sum)
        return bytes
    }
}
