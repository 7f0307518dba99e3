/// The client side of a health check over HTTP/2, without I/O: bytes go in and bytes come out. The connection has a
/// single stream.
struct HTTP2Probe {
    private static let stream: Int32 = 1
    /// The maximum number of response body bytes that are retained for inspection.
    private static let answerBytes = 1024
    private static let headBytes = 64 << 10

    private let check: HealthCheck.Probe
    private var unsent: [UInt8] = []
    /// The received bytes that do not yet form a complete frame.
    private var unread: [UInt8] = []
    private var hasSettings = false
    private var decoder = HPACKDecoder()
    private var head: [UInt8] = []
    private var endsWithHead = false
    private var status: Int?
    /// The value of the `grpc-status` field, once it has been received.
    private var callStatus: Int?
    private var answer: [UInt8] = []
    private var isEnded = false

    init(_ check: HealthCheck.Probe, host: String, isSecure: Bool) {
        self.check = check
        var fields = [
            (":method", "GET"), (":scheme", isSecure ? "https" : "http"), (":authority", host), (":path", "/"),
            ("user-agent", "gwnode-health"),
        ]
        var body: [UInt8] = []
        switch check {
        case .tcp: break
        case .http(let probe): fields[3].1 = probe.path
        case .grpc(let probe):
            (fields[0].1, fields[3].1) = ("POST", "/grpc.health.v1.Health/Check")
            fields += [("content-type", "application/grpc"), ("te", "trailers")]
            body = Self.message(asking: probe.service)
        }
        unsent = Array(
            UnsafeBufferPointer(
                start: ConnectionPreface.text.utf8Start, count: ConnectionPreface.text.utf8CodeUnitCount))
        say(.settings)
        say(.headers, body.isEmpty ? [.endHeaders, .endStream] : .endHeaders, on: Self.stream, Self.compress(fields))
        if !body.isEmpty { say(.data, .endStream, on: Self.stream, body) }
    }

    /// Frees the memory of the HPACK decoder.
    func end() { decoder.deallocate() }

    /// Encodes a `HealthCheckRequest` with its single field, preceded by the 5-byte gRPC message prefix.
    private static func message(asking service: String) -> [UInt8] {
        let name = Array(service.utf8)
        let text: [UInt8] = name.isEmpty ? [] : [0x0a, UInt8(name.count)] + name
        return [0, 0, 0, 0, UInt8(text.count)] + text
    }

    private static func compress(_ fields: [(String, String)]) -> [UInt8] {
        var (vector, encoder) = (HTTP2FieldList(), HPACKEncoder(isCompact: false))
        defer {
            vector.deallocate()
            encoder.deallocate()
        }
        let text = fields.flatMap { Array($0.0.utf8) + Array($0.1.utf8) }
        return text.withUnsafeBytes { bytes in
            var start = 0
            for (name, value) in fields {
                let (middle, end) = (start + name.utf8.count, start + name.utf8.count + value.utf8.count)
                vector.add(
                    UnsafeRawBufferPointer(rebasing: bytes[start..<middle]),
                    UnsafeRawBufferPointer(rebasing: bytes[middle..<end]))
                start = end
            }
            return [UInt8](unsafeUninitializedCapacity: vector.roomForHead) { buffer, count in
                guard let target = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
                count = encoder.encode(vector, to: target) - target
            }
        }
    }

    // MARK: Frames

    private mutating func say(
        _ kind: HTTP2FrameType, _ flags: HTTP2FrameFlags = [], on stream: Int32 = 0, _ payload: [UInt8] = []
    ) {
        unsent += [UInt8](unsafeUninitializedCapacity: HTTP2FrameHeader.byteCount) { buffer, count in
            guard let target = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
            count = HTTP2FrameHeader(kind, flags, stream: stream, length: payload.count).write(to: target) - target
        }
        unsent += payload
    }

    /// Removes and returns the bytes that are ready to be sent.
    mutating func takeOutput() -> [UInt8] {
        defer { unsent = [] }
        return unsent
    }

    /// Processes received bytes and returns the probe's result as soon as there is one.
    mutating func receive(_ bytes: [UInt8]) -> ProbeResult? {
        unread += bytes
        while result == nil, unread.count >= HTTP2FrameHeader.byteCount {
            let head = unread.withUnsafeBytes { HTTP2FrameHeader($0) }
            let kind = HTTP2FrameType(rawValue: head.kind)
            guard head.length <= HTTP2FrameHeader.longestPayload, hasSettings || kind == .settings else { return .notHTTP }
            hasSettings = true
            let end = HTTP2FrameHeader.byteCount + head.length
            guard unread.count >= end else { return nil }
            let payload = Array(unread[HTTP2FrameHeader.byteCount..<end])
            unread.removeFirst(end)
            guard payload.withUnsafeBytes({ take(kind, head, $0) }) else { return .notHTTP }
        }
        return result
    }

    /// Handles one frame. Returns false if the frame is not valid HTTP/2.
    private mutating func take(_ kind: HTTP2FrameType?, _ frame: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) -> Bool {
        let isAnswer = frame.flags.contains(.acknowledgement)
        switch kind {
        case .settings: if !isAnswer { say(.settings, .acknowledgement) }
        case .ping: if !isAnswer { say(.ping, .acknowledgement, Array(payload)) }
        case .headers, .continuation: return takeHead(kind, frame, payload)
        case .data:
            guard let data = frame.content(of: payload) else { return false }
            answer += data.prefix(Self.answerBytes - answer.count)
            if frame.flags.contains(.endStream) { isEnded = true }
        case .reset: isEnded = true
        case .priority, .pushPromise, .goAway, .windowUpdate, .priorityUpdate, nil: break
        }
        return true
    }

    private mutating func takeHead(_ kind: HTTP2FrameType?, _ frame: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) -> Bool {
        if kind == .headers {
            guard let block = frame.content(of: payload) else { return false }
            head = Array(block)
            endsWithHead = frame.flags.contains(.endStream)
        } else {
            head += payload
        }
        guard head.count <= Self.headBytes else { return false }
        guard frame.flags.contains(.endHeaders) else { return true }
        isEnded = isEnded || endsWithHead
        return decode()
    }

    private mutating func decode() -> Bool {
        let texts = UnsafeMutableRawPointer.allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 1)
        defer { texts.deallocate() }
        let block = head
        decoder.begin()
        return block.withUnsafeBytes { block in
            var position = 0
            do throws(HTTP2ErrorCode) {
                while let field = try decoder.next(block, at: &position, texts) { take(field) }
            } catch { return false }
            return position == block.count
        }
    }

    private mutating func take(_ field: HTTP2Field) {
        if field.role == .status {
            let code = Int(String(decoding: field.value, as: UTF8.self)) ?? 0
            if code >= 200 { status = code }
        } else if field.name.isExactly("grpc-status") {
            callStatus = Int(String(decoding: field.value, as: UTF8.self)) ?? 2
        }
    }

    private var result: ProbeResult? {
        guard let status else { return isEnded ? .closedWithoutResponse : nil }
        switch check {
        case .tcp: return .connected
        case .http(let probe): return .status(status, isExpected: probe.statuses.contains(status))
        case .grpc:
            guard isEnded else { return nil }
            guard status == 200 else { return .status(status, isExpected: false) }
            if let callStatus, callStatus != 0 { return .callFailed(callStatus) }
            // `HealthCheckResponse` has a single field, in which 1 means SERVING.
            return .answered(isServing: answer.dropFirst(5).elementsEqual([0x08, 1]))
        }
    }
}
