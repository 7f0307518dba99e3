import HTTP
import Posix

/// An HTTP message that owns its bytes, with a field table to parse it into.
final class Message {
    struct ParseFailure: Error, CustomStringConvertible {
        var fault: HTTPError?
        var description: String { fault.map { "refused: \($0)" } ?? "incomplete" }
    }

    let bytes: UnsafeMutableRawBufferPointer
    let fields = HeaderFieldTable()

    init(_ content: some Collection<UInt8>) {
        bytes = .allocate(byteCount: content.count, alignment: 1)
        bytes.copyBytes(from: content)
    }

    convenience init(_ text: String) { self.init(Array(text.utf8)) }

    deinit { bytes.deallocate() }

    func parseRequest() -> HeadParseResult<RequestHead> {
        var progress = HeadParseProgress()
        return RequestParser.parse(bytes, fields: fields, progress: &progress)
    }

    func parseResponse(to method: HTTPMethod) -> HeadParseResult<ResponseHead> {
        var progress = HeadParseProgress()
        return ResponseParser.parse(UnsafeRawBufferPointer(bytes), to: method, fields: fields, progress: &progress)
    }

    func requestHead() throws -> RequestHead {
        switch parseRequest() {
        case .complete(let head): return head
        case .incomplete: throw ParseFailure()
        case .invalid(let fault): throw ParseFailure(fault: fault)
        }
    }

    func responseHead(to method: HTTPMethod) throws -> ResponseHead {
        switch parseResponse(to: method) {
        case .complete(let head): return head
        case .incomplete: throw ParseFailure()
        case .invalid(let fault): throw ParseFailure(fault: fault)
        }
    }

    func text(_ slice: HeadByteRange) -> String { String(decoding: bytes[slice.range], as: UTF8.self) }

    var description: String { String(decoding: bytes, as: UTF8.self) }

    /// Returns the request head as it is sent to the backend, or nil if it does not fit.
    func rewritten(_ head: RequestHead, _ context: ForwardingContext) -> String? {
        rewrittenBytes(head, context).map { String(decoding: $0, as: UTF8.self) }
    }

    func rewrittenBytes(_ head: RequestHead, _ context: ForwardingContext) -> [UInt8]? {
        written {
            RequestHeadWriter.write(
                head, of: UnsafeRawBufferPointer(bytes), fields: fields, context: context, into: $0)
        }
    }

    /// Returns the response head as it is sent to the client, or nil if it does not fit.
    func rewritten(_ head: ResponseHead, _ settings: ResponseHeadWriteOptions) -> String? {
        written {
            ResponseHeadWriter.write(
                head, of: UnsafeRawBufferPointer(bytes), fields: fields, settings: settings, into: $0)
        }.map { String(decoding: $0, as: UTF8.self) }
    }

    private func written(_ write: (UnsafeMutableRawBufferPointer) -> Int?) -> [UInt8]? {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 3 * HeadLimits.maximumBytes, alignment: 1)
        defer { buffer.deallocate() }
        return write(buffer).map { Array(buffer.prefix($0)) }
    }

    /// Parses the message incrementally in pieces of random size, as if it arrived from a socket.
    func parseInPieces<Head>(
        _ random: inout MessageMutator,
        _ parse: (UnsafeMutableRawBufferPointer, inout HeadParseProgress) -> HeadParseResult<Head>
    ) -> HeadParseResult<Head> {
        var progress = HeadParseProgress()
        let largest = 1 + random.below(max(1, bytes.count))
        var available = 0
        while available < bytes.count {
            available = min(bytes.count, available + 1 + random.below(largest))
            let outcome = parse(UnsafeMutableRawBufferPointer(rebasing: bytes[..<available]), &progress)
            if case .incomplete = outcome { continue }
            return outcome
        }
        return .incomplete
    }

    /// Decodes a copy of the body in pieces of random sizes.
    func bodyInPieces(
        framing: BodyFraming, of sender: BodyOrigin = .client, from start: Int, _ random: inout MessageMutator
    ) -> Body {
        var decoder = BodyDecoder(framing, from: sender)
        var body = Body()
        var rest = bytes[start...]
        let largest = 1 + random.below(max(1, rest.count))
        var end = start
        while end < bytes.count, !body.isComplete {
            end = min(bytes.count, end + 1 + random.below(largest))
            let piece = rest[..<end]
            let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: piece.count, alignment: 1)
            defer { copy.deallocate() }
            copy.copyBytes(from: piece)
            do throws(HTTPError) {
                let progress = try decoder.decode(copy)
                body.data += copy[progress.data]
                body.isComplete = progress.isComplete
                rest = rest.dropFirst(progress.consumed)
            } catch {
                body.fault = error
                return body
            }
        }
        body.isComplete = body.isComplete || framing.isEmpty
        body.rest = Array(rest)
        return body
    }
}

extension ForwardingContext {
    static let example = ForwardingContext(
        client: IPAddress("192.0.2.7")!, scheme: .http, backend: SocketAddress("127.0.0.1:9000")!)
}

extension Message {
    struct Body {
        var data: [UInt8] = []
        var rest: [UInt8] = []
        var isComplete = false
        var fault: HTTPError?
    }

    /// Decodes a copy of the body in one piece.
    func body(framing: BodyFraming, of sender: BodyOrigin = .client, from start: Int) -> Body {
        var decoder = BodyDecoder(framing, from: sender)
        let input = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count - start, alignment: 1)
        defer { input.deallocate() }
        input.copyBytes(from: bytes[start...])
        do throws(HTTPError) {
            let progress = try decoder.decode(input)
            return Body(
                data: Array(input[progress.data]), rest: Array(input[progress.consumed...]),
                isComplete: progress.isComplete)
        } catch {
            return Body(fault: error)
        }
    }

    func property(_ key: String, of head: RequestHead) -> String? {
        switch key {
        case "method": text(head.methodName)
        case "path": text(head.path)
        case "route":
            String(decoding: head.normalizedPath(of: UnsafeRawBufferPointer(bytes), fields), as: UTF8.self)
        case "query": head.hasQuery ? text(head.query) : "none"
        case "host": text(head.host)
        case "authority": text(head.authority)
        case "body": name(head.traits.framing)
        case "persist": yesOrNo(head.traits.isPersistent)
        case "upgrade": yesOrNo(head.traits.wantsUpgrade)
        case "expects": yesOrNo(head.traits.expectsContinue)
        case "asterisk": yesOrNo(head.isAsterisk)
        default: nil
        }
    }

    func property(_ key: String, of head: ResponseHead) -> String? {
        switch key {
        case "status": "\(head.traits.status)"
        case "reason": text(head.reason)
        case "body": name(head.traits.framing)
        case "length": head.contentLength.map { "\($0)" } ?? "none"
        case "persist": yesOrNo(head.traits.isPersistent)
        default: nil
        }
    }

    private func name(_ framing: BodyFraming) -> String {
        switch framing {
        case .none: "none"
        case .length(let count): "\(count)"
        case .chunked: "chunked"
        case .untilClose: "close"
        }
    }

    private func yesOrNo(_ value: Bool) -> String { value ? "yes" : "no" }
}
