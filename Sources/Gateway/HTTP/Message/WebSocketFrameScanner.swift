/// Follows the frame boundaries in one direction of a WebSocket (RFC 6455 section 5.2), so that the gateway can insert a
/// Close frame. It validates nothing, because that is up to the endpoints.
public struct WebSocketFrameScanner: Sendable {
    private enum Field: UInt8 {
        case opcode, length, extendedLength, maskingKey, payload
    }

    /// An unmasked Close frame with the status 1001, "going away".
    public static let goingAway: [UInt8] = [0x88, 2, 0x03, 0xE9]
    private static let closeOpcode: UInt8 = 8

    private var payloadBytes: UInt64 = 0
    private var field = Field.opcode
    /// The bytes that are missing from the extended length or the masking key.
    private var fieldBytes: UInt8 = 0
    private var isMasked = false
    /// Whether a Close frame has started. No second one may follow it.
    public private(set) var hasSeenClose = false

    public init() {}

    public var isBetweenFrames: Bool { field == .opcode }

    public mutating func scan(_ bytes: UnsafeRawBufferPointer) {
        var offset = 0
        while offset < bytes.count {
            offset += scanToEndOfFrame(UnsafeRawBufferPointer(rebasing: bytes[offset...]))
        }
    }

    /// Consumes the rest of the current frame, or else the next frame, and returns how many of `bytes` belong to it.
    public mutating func scanToEndOfFrame(_ bytes: UnsafeRawBufferPointer) -> Int {
        var offset = 0
        while offset < bytes.count {
            let byte = bytes[offset]
            var count = 1
            switch field {
            case .opcode:
                if byte & 0x0F == Self.closeOpcode { hasSeenClose = true }
                field = .length
            case .length: readLength(byte)
            case .extendedLength:
                payloadBytes = payloadBytes << 8 | UInt64(byte)
                fieldBytes -= 1
                if fieldBytes == 0 { endLength() }
            case .maskingKey:
                fieldBytes -= 1
                if fieldBytes == 0 { field = .payload }
            case .payload:
                count = Int(min(payloadBytes, UInt64(bytes.count - offset)))
                payloadBytes -= UInt64(count)
            }
            offset += count
            if field == .payload, payloadBytes == 0 {
                field = .opcode
                break
            }
        }
        return offset
    }

    private mutating func readLength(_ byte: UInt8) {
        isMasked = byte & 0x80 != 0
        switch byte & 0x7F {
        case 126: (field, fieldBytes) = (.extendedLength, 2)
        case 127: (field, fieldBytes) = (.extendedLength, 8)
        case let length:
            payloadBytes = UInt64(length)
            endLength()
        }
    }

    private mutating func endLength() { (field, fieldBytes) = isMasked ? (.maskingKey, 4) : (.payload, 0) }
}
