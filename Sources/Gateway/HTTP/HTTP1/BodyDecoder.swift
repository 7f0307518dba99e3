/// What one look at incoming body bytes brought.
package struct BodyProgress: Equatable, Sendable {
    /// Bytes that belonged to the body, framing included. What follows them is another message, or, while the body is not
    /// complete, has to be there again in front of the next bytes.
    package var consumed: Int
    /// Where the data lies now, within the bytes that were looked at.
    package var data: Range<Int>
    /// The same of the trailer fields that go on: whole lines, behind the data.
    package var trailer = 0..<0
    package var isComplete: Bool

    package init(consumed: Int, data: Range<Int>, isComplete: Bool) {
        self.consumed = consumed
        self.data = data
        self.isComplete = isComplete
    }
}

/// Whose body it is: that of a client is held to the letter, as it could be made to be read in two ways.
package enum BodySender: UInt8, Sendable {
    case client, backend
}

/// Finds the end of a message body and frees its data from framing.
package struct BodyDecoder: Sendable {
    private enum Mode {
        case counted(remaining: UInt64)
        case chunked(ChunkedDecoder)
        case untilClose
    }

    private var mode: Mode

    package init(_ framing: BodyFraming, from sender: BodySender = .client) {
        mode =
            switch framing {
            case .none: .counted(remaining: 0)
            case .length(let count): .counted(remaining: count)
            case .chunked: .chunked(ChunkedDecoder(from: sender))
            case .untilClose: .untilClose
            }
    }

    /// Takes the bytes that came next. Chunked bodies are compacted in place.
    package mutating func decode(_ bytes: UnsafeMutableRawBufferPointer) throws(HTTPFault) -> BodyProgress {
        switch mode {
        case .counted(let remaining):
            let count = Int(min(remaining, UInt64(bytes.count)))
            mode = .counted(remaining: remaining - UInt64(count))
            return BodyProgress(consumed: count, data: 0..<count, isComplete: UInt64(count) == remaining)
        case .chunked(var decoder):
            let progress = try decoder.decode(bytes)
            mode = .chunked(decoder)
            return progress
        case .untilClose:
            return BodyProgress(consumed: bytes.count, data: 0..<bytes.count, isComplete: false)
        }
    }

    /// Counts bytes that went by without being looked at (splice). Only for bodies of a known length.
    package mutating func skip(_ count: UInt64) {
        guard case .counted(let remaining) = mode, count <= remaining else {
            preconditionFailure("skipped \(count) bytes that the body does not have")
        }
        mode = .counted(remaining: remaining - count)
    }

    /// Whether only the end of the connection ends the body.
    package var isUntilClose: Bool {
        switch mode {
        case .untilClose: true
        case .counted, .chunked: false
        }
    }

    /// The framing was not as it should be, so that its sender's connection serves no other request.
    package var isMended: Bool {
        switch mode {
        case .chunked(let decoder): decoder.isMended
        case .counted, .untilClose: false
        }
    }

    /// The last chunk is there, with which a body is complete, although the line behind it is not (RFC 9112 section 8).
    package var lacksOnlyTrailer: Bool {
        switch mode {
        case .chunked(let decoder): decoder.lacksOnlyTrailer
        case .counted, .untilClose: false
        }
    }

    /// Bytes that are known to be missing; nil unless the length was stated.
    package var remaining: UInt64? {
        switch mode {
        case .counted(let remaining): remaining
        case .chunked, .untilClose: nil
        }
    }
}
