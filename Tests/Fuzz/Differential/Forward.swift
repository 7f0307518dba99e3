import HTTP
import Posix

/// Forwards HTTP messages so that another parser can read them. Reads one message per line and prints one outcome per
/// line, with bytes in hexadecimal.
///
///     request HEX          ->  refused ERROR | incomplete | forwarded HEX COMPLETE BODY
///     response METHOD HEX  ->  the same
///
/// `COMPLETE` is yes if the body is complete. `BODY` is the body's data, or `-` if it is empty.
@main
enum Forward {
    static func main() {
        while let line = readLine() {
            let words = line.split(separator: " ").map(String.init)
            let bytes = Bytes(hexadecimal: words.last ?? "")
            switch words.first {
            case "request": print(forwardRequest(bytes))
            case "response": print(forwardResponse(bytes, to: method(words[1])))
            default: fatalError("neither a request nor a response: \(line)")
            }
        }
    }

    private static func method(_ name: String) -> HTTPMethod {
        HTTPMethod.allCases.first { "\($0)" == name.lowercased() } ?? .other
    }

    private static func forwardRequest(_ bytes: Bytes) -> String {
        let fields = HeaderFieldTable()
        var progress = HeadParseProgress()
        switch RequestParser.parse(bytes.buffer, fields: fields, progress: &progress) {
        case .incomplete: return "incomplete"
        case .invalid(let error): return "refused \(error)"
        case .complete(let head):
            let context = ForwardingContext(
                client: IPAddress(v4: 0xc000_0207), scheme: .http,
                backend: SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: 9000))
            let written = Bytes.written { output in
                RequestHeadWriter.write(
                    head, of: UnsafeRawBufferPointer(bytes.buffer), fields: fields, context: context, into: output)
            }
            return outcome(written, bytes, from: head.byteCount, head.traits.framing, as: head.traits.framing)
        }
    }

    private static func forwardResponse(_ bytes: Bytes, to method: HTTPMethod) -> String {
        let fields = HeaderFieldTable()
        var progress = HeadParseProgress()
        let source = UnsafeRawBufferPointer(bytes.buffer)
        switch ResponseParser.parse(source, to: method, fields: fields, progress: &progress) {
        case .incomplete: return "incomplete"
        case .invalid(let error): return "refused \(error)"
        case .complete(let head):
            let framing = head.traits.framing == .untilClose ? .chunked : head.traits.framing
            let settings = ResponseHeadWriteOptions(
                framing: framing, announcesClose: false, clientVersion: .http11,
                date: HTTPDate(WallTime(millisecondsSince1970: 0)))
            let written = Bytes.written { output in
                ResponseHeadWriter.write(head, of: source, fields: fields, settings: settings, into: output)
            }
            return outcome(written, bytes, from: head.byteCount, head.traits.framing, as: framing)
        }
    }

    /// Formats the outcome for a forwarded head and its body. A chunked body is re-chunked.
    private static func outcome(
        _ head: [UInt8], _ bytes: Bytes, from start: Int, _ framing: BodyFraming, as outgoing: BodyFraming
    ) -> String {
        let input = UnsafeMutableRawBufferPointer(rebasing: bytes.buffer[start...])
        var decoder = BodyDecoder(framing)
        do throws(HTTPError) {
            let progress = try decoder.decode(input)
            let data = Array(input[progress.data])
            let isComplete = progress.isComplete || framing == .untilClose
            let message = head + framed(data, outgoing, isComplete)
            return "forwarded \(hexadecimal(message)) \(isComplete ? "yes" : "no") \(hexadecimal(data))"
        } catch {
            return "refused \(error)"
        }
    }

    private static func framed(_ data: [UInt8], _ framing: BodyFraming, _ isComplete: Bool) -> [UInt8] {
        guard framing == .chunked else { return data }
        var result: [UInt8] = []
        if !data.isEmpty {
            let sizeLine = UnsafeMutableRawBufferPointer.allocate(
                byteCount: ChunkFraming.maxSizeLineBytes, alignment: 1)
            defer { sizeLine.deallocate() }
            let start = ChunkFraming.writeSizeLine(data.count, endingAt: sizeLine.count, of: sizeLine)
            result = sizeLine[start...] + data + Array("\(ChunkFraming.dataEnd)".utf8)
        }
        return isComplete ? result + Array("\(ChunkFraming.bodyEnd)".utf8) : result
    }
}

/// A byte buffer that owns its memory.
private final class Bytes {
    let buffer: UnsafeMutableRawBufferPointer

    init(hexadecimal text: String) {
        let digits = Array(text.utf8)
        buffer = .allocate(byteCount: digits.count / 2, alignment: 1)
        for index in buffer.indices {
            buffer[index] = digits[2 * index].hexadecimalValue! << 4 | digits[2 * index + 1].hexadecimalValue!
        }
    }

    deinit { buffer.deallocate() }

    static func written(_ write: (UnsafeMutableRawBufferPointer) -> Int?) -> [UInt8] {
        let output = UnsafeMutableRawBufferPointer.allocate(byteCount: 3 * HeadLimits.maximumBytes, alignment: 1)
        defer { output.deallocate() }
        guard let count = write(output) else { fatalError("the forwarded head is more than three times as long") }
        return Array(output.prefix(count))
    }
}

private func hexadecimal(_ bytes: [UInt8]) -> String {
    if bytes.isEmpty { return "-" }
    let digits = Array("0123456789abcdef".utf8)
    var text: [UInt8] = []
    for byte in bytes { text += [digits[Int(byte >> 4)], digits[Int(byte & 15)]] }
    return String(decoding: text, as: UTF8.self)
}
