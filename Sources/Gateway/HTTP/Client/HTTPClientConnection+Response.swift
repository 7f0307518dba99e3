extension HTTPClientConnection {
    private static let maxInterimResponses = 8

    /// Blocks until the complete final response to one request has arrived. Interim responses are skipped.
    public func receiveResponse(
        to method: HTTPMethod, bodyLimit: Int
    ) throws(HTTPClientError) -> HTTPClientResponse {
        let fields = HeaderFieldTable()
        var progress = HeadParseProgress()
        var input: [UInt8] = []
        var interimCount = 0
        while true {
            let parsed = input.withUnsafeBytes {
                ResponseParser.parse($0, to: method, fields: fields, progress: &progress)
            }
            switch parsed {
            case .incomplete: guard try receive(&input) else { throw .closedEarly }
            case .invalid(let httpError): throw .invalidResponse(httpError)
            case .complete(let head) where head.traits.isInterim:
                interimCount += 1
                guard head.traits.status != 101 else { throw .invalidResponse(.unexpectedSwitch) }
                guard interimCount <= Self.maxInterimResponses else { throw .invalidResponse(.tooManyInterimResponses) }
                input.removeFirst(head.byteCount)
                progress = HeadParseProgress()
            case .complete(let head):
                func text(_ slice: HeadByteRange) -> String { String(decoding: input[slice.range], as: UTF8.self) }
                var response = HTTPClientResponse(status: Int(head.traits.status))
                for index in 0..<head.fieldCount {
                    response.fields.append((text(fields[index].name), text(fields[index].value)))
                }
                response.body = try receiveBody(head.traits.framing, Array(input[head.byteCount...]), limit: bodyLimit)
                return response
            }
        }
    }

    private func receiveBody(
        _ framing: BodyFraming, _ buffered: [UInt8], limit: Int
    ) throws(HTTPClientError) -> [UInt8] {
        if case .length(let length) = framing, length > UInt64(limit) { throw .responseTooLarge(limit: limit) }
        var decoder = BodyDecoder(framing, from: .backend)
        var (input, body): ([UInt8], [UInt8]) = (buffered, [])
        while true {
            let decoded = input.withUnsafeMutableBytes { bytes in
                Result { () throws(HTTPError) in try decoder.decode(bytes) }
            }
            let progress: BodyDecodeResult
            switch decoded {
            case .success(let decodedProgress): progress = decodedProgress
            case .failure(let httpError): throw .invalidResponse(httpError)
            }
            body += input[progress.data]
            guard body.count <= limit else { throw .responseTooLarge(limit: limit) }
            if progress.isComplete { return body }
            input.removeFirst(progress.consumed)
            if try receive(&input) { continue }
            guard decoder.isUntilClose, socket.eof == .clean else { throw .closedEarly }
            return body
        }
    }
}
