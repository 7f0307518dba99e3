import HTTP
import Model

/// The client side of a health check over HTTP/2. The connection has a single stream.
package struct HTTP2HealthProbe: HealthProbeExchange {
    private static let stream: Int32 = 1
    private static let maxHeaderBlockBytes = 64 << 10

    private let check: HealthCheck.Probe
    private var output: [UInt8] = []
    /// The received bytes that do not yet form a complete frame.
    private var input: [UInt8] = []
    private var hasSettings = false
    private var decoder = HPACKDecoder()
    private var headerBlock: [UInt8] = []
    private var headersEndStream = false
    private var status: Int?
    /// The value of the `grpc-status` field, once it has been received.
    private var grpcStatus: Int?
    private var responseBody: [UInt8] = []
    private var isEnded = false

    package init(_ check: HealthCheck.Probe, host: String, isSecure: Bool) {
        self.check = check
        var fields = [
            (":method", "GET"), (":scheme", isSecure ? "https" : "http"), (":authority", host), (":path", "/"),
            ("user-agent", HealthCheck.HTTPProbe.defaultUserAgent),
        ]
        var body: [UInt8] = []
        switch check {
        case .tcp, .sendExpect, .mysql, .postgresql, .program: break
        case .http(let probe):
            (fields[0].1, fields[3].1, fields[4].1) = (probe.method.token, probe.path, probe.userAgent)
            fields += probe.otherFields.map { ($0.name.lowercased(), $0.value) }
        case .grpc(let probe):
            (fields[0].1, fields[3].1) = ("POST", "/grpc.health.v1.Health/Check")
            fields += [("content-type", "application/grpc"), ("te", "trailers")]
            body = Self.healthCheckRequest(for: probe.service)
        }
        output = Array(
            UnsafeBufferPointer(
                start: ConnectionPreface.text.utf8Start, count: ConnectionPreface.text.utf8CodeUnitCount))
        appendFrame(.settings)
        appendFrame(
            .headers, body.isEmpty ? [.endHeaders, .endStream] : .endHeaders, on: Self.stream,
            Self.encodeHeaderBlock(fields))
        if !body.isEmpty { appendFrame(.data, .endStream, on: Self.stream, body) }
    }

    /// Frees the memory of the HPACK decoder.
    package func deallocate() { decoder.deallocate() }

    /// Encodes a `HealthCheckRequest` with its single field, preceded by the 5-byte gRPC message prefix.
    private static func healthCheckRequest(for service: String) -> [UInt8] {
        let name = Array(service.utf8)
        let text: [UInt8] = name.isEmpty ? [] : [0x0a, UInt8(name.count)] + name
        return [0, 0, 0, 0, UInt8(text.count)] + text
    }

    private static func encodeHeaderBlock(_ fields: [(String, String)]) -> [UInt8] {
        var (vector, encoder) = (HTTP2FieldList(), HPACKEncoder(usesHuffman: false))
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
            return [UInt8](unsafeUninitializedCapacity: vector.maxEncodedSize) { buffer, count in
                guard let target = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
                count = encoder.encode(vector, to: target) - target
            }
        }
    }

    // MARK: Frames

    private mutating func appendFrame(
        _ kind: HTTP2FrameType, _ flags: HTTP2FrameFlags = [], on stream: Int32 = 0, _ payload: [UInt8] = []
    ) {
        output += [UInt8](unsafeUninitializedCapacity: HTTP2FrameHeader.byteCount) { buffer, count in
            guard let target = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
            count = HTTP2FrameHeader(kind, flags, streamID: stream, length: payload.count).write(to: target) - target
        }
        output += payload
    }

    package mutating func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }

    package mutating func receive(_ bytes: [UInt8]) -> HealthProbeResult? {
        input += bytes
        while result == nil, input.count >= HTTP2FrameHeader.byteCount {
            let head = input.withUnsafeBytes { HTTP2FrameHeader($0) }
            let kind = HTTP2FrameType(rawValue: head.type)
            guard head.length <= HTTP2FrameHeader.maxPayloadSize, hasSettings || kind == .settings else {
                return .notHTTP
            }
            hasSettings = true
            let end = HTTP2FrameHeader.byteCount + head.length
            guard input.count >= end else { return nil }
            let payload = Array(input[HTTP2FrameHeader.byteCount..<end])
            input.removeFirst(end)
            guard payload.withUnsafeBytes({ handleFrame(kind, head, $0) }) else { return .notHTTP }
        }
        return result
    }

    /// Handles one frame. Returns false if the frame is not valid HTTP/2.
    private mutating func handleFrame(
        _ kind: HTTP2FrameType?, _ frame: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer
    ) -> Bool {
        let isAck = frame.flags.contains(.ack)
        switch kind {
        case .settings: if !isAck { appendFrame(.settings, .ack) }
        case .ping: if !isAck { appendFrame(.ping, .ack, Array(payload)) }
        case .headers, .continuation: return handleHeaders(kind, frame, payload)
        case .data:
            guard let data = frame.content(of: payload) else { return false }
            responseBody += data.prefix(HealthCheck.maxReplyBytes - responseBody.count)
            if frame.flags.contains(.endStream) { isEnded = true }
        case .rstStream: isEnded = true
        case .priority, .pushPromise, .goAway, .windowUpdate, .priorityUpdate, nil: break
        }
        return true
    }

    private mutating func handleHeaders(
        _ kind: HTTP2FrameType?, _ frame: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer
    ) -> Bool {
        if kind == .headers {
            guard let block = frame.content(of: payload) else { return false }
            headerBlock = Array(block)
            headersEndStream = frame.flags.contains(.endStream)
        } else {
            headerBlock += payload
        }
        guard headerBlock.count <= Self.maxHeaderBlockBytes else { return false }
        guard frame.flags.contains(.endHeaders) else { return true }
        isEnded = isEnded || headersEndStream
        return decodeHeaderBlock()
    }

    private mutating func decodeHeaderBlock() -> Bool {
        let scratch = UnsafeMutableRawPointer.allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 1)
        defer { scratch.deallocate() }
        let block = headerBlock
        decoder.startBlock()
        return block.withUnsafeBytes { block in
            var position = 0
            do throws(HTTP2ErrorCode) {
                while let field = try decoder.next(block, at: &position, scratch) { handleField(field) }
            } catch { return false }
            return position == block.count
        }
    }

    private mutating func handleField(_ field: HTTP2Field) {
        if field.role == .status {
            let code = Int(String(decoding: field.value, as: UTF8.self)) ?? 0
            if code >= 200 { status = code }
        } else if field.name.equalsExactly("grpc-status") {
            grpcStatus = Int(String(decoding: field.value, as: UTF8.self)) ?? 2
        }
    }

    private var result: HealthProbeResult? {
        guard let status else { return isEnded ? .closedWithoutResponse : nil }
        switch check {
        case .tcp, .sendExpect, .mysql, .postgresql, .program: return .connected
        case .http(let probe): return probe.result(status: status, body: responseBody, isComplete: isEnded)
        case .grpc:
            guard isEnded else { return nil }
            guard status == 200 else { return .status(status, isExpected: false) }
            if let grpcStatus, grpcStatus != 0 { return .grpcFailed(grpcStatus) }
            // The gRPC `HealthCheckResponse` follows the 5-byte message prefix. It has a single field, in which 1 means
            // SERVING.
            return .grpcHealth(isServing: responseBody.dropFirst(5).elementsEqual([0x08, 1]))
        }
    }
}
