import HTTP
import Posix

enum Input {
    /// Calls `body` with a copy of exactly the input's size, so that the address sanitizer detects every out-of-bounds
    /// access.
    static func withCopy(_ input: UnsafeRawBufferPointer, _ body: (UnsafeMutableRawBufferPointer) -> Void) {
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: input.count, alignment: 1)
        defer { copy.deallocate() }
        copy.copyMemory(from: input)
        body(copy)
    }

    /// Splits the input into messages that each have a 32-bit length prefix.
    static func messages(in input: [UInt8]) -> [[UInt8]] {
        var (reader, messages) = (BinaryReader(input), [[UInt8]]())
        while let message = try? reader.readBytes("message", limit: input.count) { messages.append(message) }
        return messages
    }

    /// Parses the message incrementally, as if it arrived in pieces. The split points are derived from its length.
    static func inPieces<Head>(
        _ message: UnsafeMutableRawBufferPointer,
        _ parse: (UnsafeMutableRawBufferPointer, inout HeadParseProgress) -> HeadParseResult<Head>
    ) -> HeadParseResult<Head> {
        var progress = HeadParseProgress()
        var sizes = PieceSizeGenerator(message.count)
        var available = 0
        while available < message.count {
            available = min(message.count, available + sizes.next())
            let outcome = parse(UnsafeMutableRawBufferPointer(rebasing: message[..<available]), &progress)
            if case .incomplete = outcome { continue }
            return outcome
        }
        return .incomplete
    }
}

/// Generates pseudo-random piece sizes that split any input into at most a few hundred pieces.
struct PieceSizeGenerator {
    private let maxSize: Int
    private var state: UInt32

    init(_ count: Int) {
        maxSize = 1 + count / 64
        state = UInt32(truncatingIfNeeded: count) | 1
    }

    mutating func next() -> Int {
        state = state &* 1_664_525 &+ 1_013_904_223
        return 1 + Int(state >> 16) % maxSize
    }
}

func check(_ condition: Bool, _ failure: @autoclosure () -> String, file: StaticString = #fileID, line: UInt = #line) {
    if !condition { fatalError(failure(), file: file, line: line) }
}

/// Decodes `input`, and checks that a resulting value survives being encoded and decoded again.
@discardableResult
func checkRoundTrip<Value: Equatable>(
    _ input: [UInt8], decode: ([UInt8]) throws -> Value?, encode: (Value) -> [UInt8]
) -> Value? {
    guard let value = try? decode(input) else { return nil }
    check((try? decode(encode(value))) == value, "encoding changes \(value)")
    return value
}

/// Checks that decoding `bytes` as a body gives the same result at once and in pieces.
func checkBody(
    _ bytes: UnsafeMutableRawBufferPointer, _ framing: BodyFraming, from sender: BodyOrigin = .client
) {
    var pieces = DecodedBody()
    Input.withCopy(UnsafeRawBufferPointer(bytes)) { copy in
        var decoder = BodyDecoder(framing, from: sender)
        var sizes = PieceSizeGenerator(copy.count)
        var (start, end) = (0, 0)
        while end < copy.count, !pieces.isComplete, pieces.error == nil {
            end = min(copy.count, end + sizes.next())
            start += pieces.append(UnsafeMutableRawBufferPointer(rebasing: copy[start..<end]), &decoder)
        }
    }
    var atOnce = DecodedBody()
    var decoder = BodyDecoder(framing, from: sender)
    if !bytes.isEmpty { _ = atOnce.append(bytes, &decoder) }
    check(pieces.error == atOnce.error, "only in pieces is the error \(String(describing: pieces.error))")
    guard atOnce.error == nil else { return }
    check(pieces.data == atOnce.data, "the data depends on how the input is split")
    check(pieces.consumed == atOnce.consumed, "the end of the body depends on how the input is split")
    check(pieces.isComplete == atOnce.isComplete, "completion depends on how the input is split")
}

private struct DecodedBody {
    var data: [UInt8] = []
    var consumed = 0
    var isComplete = false
    var error: HTTPError?

    /// Decodes one piece and returns how many of its bytes belonged to the body.
    mutating func append(_ piece: UnsafeMutableRawBufferPointer, _ decoder: inout BodyDecoder) -> Int {
        do throws(HTTPError) {
            let progress = try decoder.decode(piece)
            data += piece[progress.data]
            consumed += progress.consumed
            isComplete = progress.isComplete
            return progress.consumed
        } catch {
            self.error = error
            return 0
        }
    }
}

// These buffers are shared by all inputs, as a worker shares them among messages. Allocating megabytes per input would
// dominate the run time.
nonisolated(unsafe) let fields = HeaderFieldTable()
nonisolated(unsafe) let otherFields = HeaderFieldTable()
nonisolated(unsafe) let headBuffer = UnsafeMutableRawBufferPointer.allocate(
    byteCount: 3 * HeadLimits.maximumBytes, alignment: 1)
