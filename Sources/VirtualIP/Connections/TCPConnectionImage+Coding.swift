import Posix

extension TCPConnectionImage: BinaryCodable {
    package var encodedSize: Int { 128 + unread.count + unacknowledged.count }

    public func write(to writer: inout BinaryWriter) {
        writer.write(local)
        writer.write(peer)
        writer.write(options)
        writer.write(windows.sendWL1)
        writer.write(windows.send)
        writer.write(windows.maxWindow)
        writer.write(windows.receive)
        writer.write(windows.receiveUpdatedAt)
        writer.write(sendSequence)
        writer.write(receiveSequence)
        writer.write(UInt32(unsentCount))
        writer.write(bytes: unacknowledged)
        writer.write(bytes: unread)
    }

    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        try self.init(from: &reader, queueLimit: Self.maxQueueBytes)
    }

    package init(from reader: inout BinaryReader, queueLimit: Int) throws(BinaryDecodingError) {
        let (local, peer): (SocketAddress, SocketAddress) = (try reader.read(), try reader.read())
        guard local.ip.isIPv4 == peer.ip.isIPv4 else {
            throw .invalid(label: "pair of addresses", offset: reader.offset)
        }
        let options = try reader.read(Options.self)
        let windows = Windows(
            sendWL1: try reader.read(), send: try reader.read(), maxWindow: try reader.read(),
            receive: try reader.read(), receiveUpdatedAt: try reader.read())
        let (sendSequence, receiveSequence) = (try reader.read(UInt32.self), try reader.read(UInt32.self))
        let unsentCount = Int(try reader.read(UInt32.self))
        let unacknowledged = try reader.readBytes("unacknowledged bytes", limit: queueLimit)
        guard unsentCount <= unacknowledged.count else { throw .invalid(label: "unsent count", offset: reader.offset) }
        self.init(
            local: local, peer: peer, options: options, windows: windows, sendSequence: sendSequence,
            unacknowledged: unacknowledged, unsentCount: unsentCount, receiveSequence: receiveSequence,
            unread: try reader.readBytes("unread bytes", limit: queueLimit))
    }
}

extension TCPConnectionImage.Options: BinaryCodable {
    private enum Flag {
        static let windowScales: UInt8 = 1
        static let selectiveAcknowledgements: UInt8 = 2
        static let timestamps: UInt8 = 4
    }

    public func write(to writer: inout BinaryWriter) {
        writer.write(
            (windowScales == nil ? 0 : Flag.windowScales)
                | (hasSelectiveAcknowledgements ? Flag.selectiveAcknowledgements : 0)
                | (timestamp == nil ? 0 : Flag.timestamps))
        writer.write(maximumSegmentSize)
        writer.write(windowScales?.sending ?? 0)
        writer.write(windowScales?.receiving ?? 0)
        writer.write(timestamp ?? 0)
    }

    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let flags = try reader.read(UInt8.self)
        let segment = try reader.read(UInt32.self)
        let scales = TCPConnectionImage.WindowScales(sending: try reader.read(), receiving: try reader.read())
        guard scales.sending <= 14, scales.receiving <= 14 else {
            throw .invalid(label: "window scale", offset: reader.offset)
        }
        let timestamp = try reader.read(UInt32.self)
        self.init(
            maximumSegmentSize: segment, windowScales: flags & Flag.windowScales == 0 ? nil : scales,
            hasSelectiveAcknowledgements: flags & Flag.selectiveAcknowledgements != 0,
            timestamp: flags & Flag.timestamps == 0 ? nil : timestamp)
    }
}
