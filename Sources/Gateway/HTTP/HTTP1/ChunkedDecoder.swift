/// Decodes a chunked body in place (RFC 9112 section 7.1), leaving only the data and the trailer fields to forward.
///
/// Chunk extensions are validated and then dropped, as a recipient that does not recognize them must do. Invalid
/// framing is tolerated from backends as long as it is unambiguous.
public struct ChunkedDecoder: Sendable {
    private static let sizeLimit: UInt64 = 1 << 60
    /// The number of digits, including leading zeros, that a chunk size may have before further digits count towards
    /// `maxOverhead`, the limit on useless framing bytes.
    private static let freeSizeDigits: UInt8 = 15
    /// The number of bytes by which chunk extensions, whitespace and extra leading zeros may exceed the body data. The
    /// limit exists because parsing them costs CPU time.
    private static let maxOverhead: UInt64 = 4 * 1024

    private enum State: UInt8 {
        case size, sizeSpace, sizeLineFeed, data, dataCarriageReturn, dataLineFeed, trailer, done
        case extensionStart, extensionName, extensionSpace, extensionValue, quoted, quotedPair
    }

    private let sender: BodyOrigin
    private var state = State.size
    private var sizeDigits: UInt8 = 0
    /// True if invalid but unambiguous framing was tolerated.
    private(set) var isRepaired = false
    /// The number of data bytes left in the current chunk.
    private var remaining: UInt64 = 0
    private var overhead: UInt64 = 0

    public init(from sender: BodyOrigin = .client) { self.sender = sender }

    var awaitsOnlyTrailer: Bool { state == .trailer }

    /// Decodes `bytes` and moves the chunk data to the front of the buffer.
    public mutating func decode(_ bytes: UnsafeMutableRawBufferPointer) throws(HTTPError) -> BodyDecodeResult {
        var progress = BodyDecodeResult(consumed: 0, data: 0..<0, isComplete: false)
        var written = 0
        while progress.consumed < bytes.count, state != .done {
            if state == .data {
                let count = Int(min(remaining, UInt64(bytes.count - progress.consumed)))
                if written != progress.consumed { move(bytes, from: progress.consumed, to: written, count: count) }
                progress.consumed += count
                written += count
                remaining -= UInt64(count)
                if remaining == 0 { state = .dataCarriageReturn }
            } else if state == .trailer {
                guard let section = try TrailerSection.parse(bytes, from: progress.consumed, of: sender) else { break }
                progress.consumed = section.end
                progress.trailer = section.forwardedLines
                isRepaired = isRepaired || section.isRepaired
                state = .done
            } else {
                try handleFramingByte(bytes[progress.consumed])
                progress.consumed += 1
            }
        }
        progress.data = 0..<written
        progress.isComplete = state == .done
        return progress
    }

    private func move(_ bytes: UnsafeMutableRawBufferPointer, from source: Int, to target: Int, count: Int) {
        let data = UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(bytes)[source..<source + count])
        UnsafeMutableRawBufferPointer(rebasing: bytes[target..<target + count]).copyMemory(from: data)
    }

    /// Advances the state machine by one byte that is neither chunk data nor part of the trailer section.
    private mutating func handleFramingByte(_ byte: UInt8) throws(HTTPError) {
        switch state {
        case .size, .sizeSpace:
            try handleSizeByte(byte)
        case .extensionStart, .extensionName, .extensionSpace, .extensionValue, .quoted, .quotedPair:
            try handleExtensionByte(byte)
        case .sizeLineFeed:
            guard byte == .lineFeed else { throw .bareCarriageReturn }
            endSizeLine()
        case .dataCarriageReturn where byte == .carriageReturn:
            state = .dataLineFeed
        case .dataCarriageReturn, .dataLineFeed:
            guard byte == .lineFeed, state == .dataLineFeed || tolerateError() else { throw .invalidChunkEnd }
            state = .size
        case .data, .trailer, .done:
            preconditionFailure("no framing byte is expected in this state")
        }
    }

    /// Returns true, and marks the body as repaired, if it comes from a backend, whose unambiguous framing errors are
    /// tolerated. Returns false for a client's body.
    private mutating func tolerateError() -> Bool {
        isRepaired = isRepaired || sender == .backend
        return sender == .backend
    }

    private mutating func endSizeLine() {
        sizeDigits = 0
        overhead -= min(overhead, remaining)
        state = remaining == 0 ? .trailer : .data
    }

    private mutating func handleSizeByte(_ byte: UInt8) throws(HTTPError) {
        if state == .size, let digit = byte.hexadecimalValue {
            guard remaining < Self.sizeLimit >> 4 else { throw .chunkSizeOverflow }
            if sizeDigits < Self.freeSizeDigits { sizeDigits += 1 } else { try countOverhead() }
            remaining = remaining << 4 | UInt64(digit)
            return
        }
        guard sizeDigits > 0 else { throw .invalidChunkSize }
        switch byte {
        case .semicolon: state = .extensionStart
        // Whitespace may precede a chunk extension, and some servers pad the size line with it.
        case .space, .horizontalTab:
            try countOverhead()
            state = .sizeSpace
        case .carriageReturn:
            guard state == .size || tolerateError() else { throw .invalidChunkSize }
            state = .sizeLineFeed
        case .lineFeed:
            guard tolerateError() else { throw .bareLineFeed }
            endSizeLine()
        default: throw .invalidChunkSize
        }
    }

    private mutating func countOverhead() throws(HTTPError) {
        overhead += 1
        guard overhead <= Self.maxOverhead else { throw .chunkExtensionTooLong }
    }

    /// Parses one byte of a chunk extension: a name, and a value that is a token or a quoted string (RFC 9112 section
    /// 7.1.1). Characters that another recipient could mistake for the end of the line are rejected.
    private mutating func handleExtensionByte(_ byte: UInt8) throws(HTTPError) {
        try countOverhead()
        if byte == .lineFeed { throw .bareLineFeed }
        guard byte >= 0x20 && byte != 0x7f || byte == .horizontalTab || byte == .carriageReturn else {
            throw .invalidChunkExtension
        }
        switch (state, byte) {
        case (.quotedPair, _) where byte != .carriageReturn: state = .quoted
        case (.quoted, UInt8(ascii: "\\")): state = .quotedPair
        case (.quoted, UInt8(ascii: "\"")): state = .extensionValue
        case (.quoted, _) where byte != .carriageReturn: break
        case (.extensionName, .carriageReturn), (.extensionValue, .carriageReturn): state = .sizeLineFeed
        case (.extensionName, .semicolon), (.extensionSpace, .semicolon), (.extensionValue, .semicolon):
            state = .extensionStart
        case (.extensionName, UInt8(ascii: "=")), (.extensionSpace, UInt8(ascii: "=")): state = .extensionValue
        case (.extensionName, .space), (.extensionName, .horizontalTab): state = .extensionSpace
        case (.extensionStart, .space), (.extensionStart, .horizontalTab), (.extensionSpace, .space),
            (.extensionSpace, .horizontalTab):
            break
        case (.extensionValue, UInt8(ascii: "\"")): state = .quoted
        case (.extensionValue, _): break
        case (.extensionStart, _) where ASCIICharacterSet.token.contains(byte): state = .extensionName
        case (.extensionName, _) where ASCIICharacterSet.token.contains(byte): break
        default:
            guard tolerateError() else { throw .invalidChunkExtension }
            state = byte == .carriageReturn ? .sizeLineFeed : .extensionValue
        }
    }
}
