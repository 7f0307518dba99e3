public struct BodyDecodeResult: Equatable, Sendable {
    /// The number of input bytes that belonged to the body, including framing. If the body is complete, the remaining
    /// bytes belong to the next message. Otherwise they must be passed in again, ahead of the next input.
    public var consumed: Int
    /// The location of the decoded body data within the input buffer.
    public var data: Range<Int>
    /// The location of the trailer fields to forward within the input buffer. They are complete lines that follow the
    /// data.
    public var trailer = 0..<0
    public var isComplete: Bool

    public init(consumed: Int, data: Range<Int>, isComplete: Bool) {
        self.consumed = consumed
        self.data = data
        self.isComplete = isComplete
    }
}

/// The side that sent a body. A client's body is parsed strictly, because an attacker could craft it to be read in two
/// ways.
public enum BodyOrigin: UInt8, Sendable {
    case client, backend
}

/// Finds the end of a message body and strips the framing from its data.
public struct BodyDecoder: Sendable {
    private enum Mode {
        case fixedLength(remaining: UInt64)
        case chunked(ChunkedDecoder)
        case untilClose
    }

    private var mode: Mode

    public init(_ framing: BodyFraming, from sender: BodyOrigin = .client) {
        mode =
            switch framing {
            case .none: .fixedLength(remaining: 0)
            case .length(let count): .fixedLength(remaining: count)
            case .chunked: .chunked(ChunkedDecoder(from: sender))
            case .untilClose: .untilClose
            }
    }

    /// Decodes the next bytes of the body. A chunked body is compacted in place.
    public mutating func decode(_ bytes: UnsafeMutableRawBufferPointer) throws(HTTPError) -> BodyDecodeResult {
        switch mode {
        case .fixedLength(let remaining):
            let count = Int(min(remaining, UInt64(bytes.count)))
            mode = .fixedLength(remaining: remaining - UInt64(count))
            return BodyDecodeResult(consumed: count, data: 0..<count, isComplete: UInt64(count) == remaining)
        case .chunked(var decoder):
            let progress = try decoder.decode(bytes)
            mode = .chunked(decoder)
            return progress
        case .untilClose:
            return BodyDecodeResult(consumed: bytes.count, data: 0..<bytes.count, isComplete: false)
        }
    }

    /// Accounts for body bytes that were forwarded with splice(2) and so bypassed the decoder. This is valid only for a
    /// body of known length.
    public mutating func skip(_ count: UInt64) {
        guard case .fixedLength(let remaining) = mode, count <= remaining else {
            preconditionFailure("skipped \(count) bytes that the body does not have")
        }
        mode = .fixedLength(remaining: remaining - count)
    }

    public var isUntilClose: Bool {
        switch mode {
        case .untilClose: true
        case .fixedLength, .chunked: false
        }
    }

    /// True if invalid chunked framing was tolerated. The sender's connection must then not be reused.
    public var isRepaired: Bool {
        switch mode {
        case .chunked(let decoder): decoder.isRepaired
        case .fixedLength, .untilClose: false
        }
    }

    /// True if the last chunk has arrived but the trailer section or the final CRLF has not. The body already counts as
    /// complete (RFC 9112 section 8).
    public var awaitsOnlyTrailer: Bool {
        switch mode {
        case .chunked(let decoder): decoder.awaitsOnlyTrailer
        case .fixedLength, .untilClose: false
        }
    }

    /// The number of body bytes still expected, or nil if the length is not known.
    public var remaining: UInt64? {
        switch mode {
        case .fixedLength(let remaining): remaining
        case .chunked, .untilClose: nil
        }
    }
}
