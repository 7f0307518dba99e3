import HTTP

extension ResponseParser {
    private static let statusPrefixLength = "HTTP/1.1 200 ".utf8.count
    private static let interimLimits = HeadLimits(bytes: 64 << 10, fields: HeadLimits.maximumFields)

    /// Returns the status code of the final response, or nil if more input is needed. Interim responses (RFC 9110
    /// section 15.2) are removed from `input`.
    ///
    /// The rest of the final head is ignored, so it may be long, malformed or unfinished.
    package static func finalStatus(in input: inout [UInt8], fields: borrowing HeaderFieldTable) throws(HTTPError)
        -> Int?
    {
        while true {
            guard let status = try leadingStatus(of: input, fields) else { return nil }
            if status >= 200 || status == 101 { return status }
            guard let interim = try head(of: input, fields) else { return nil }
            input.removeFirst(interim.byteCount)
        }
    }

    /// Returns what has arrived of the body of the response at the start of `input`, or nil if its head is incomplete.
    package static func body(in input: [UInt8], fields: borrowing HeaderFieldTable) throws(HTTPError)
        -> (bytes: [UInt8], isComplete: Bool)?
    {
        guard let head = try head(of: input, fields) else { return nil }
        var decoder = BodyDecoder(head.traits.framing, from: .backend)
        var bytes = Array(input[head.byteCount...])
        let decoded = bytes.withUnsafeMutableBytes { bytes in
            Result { () throws(HTTPError) in try decoder.decode(bytes) }
        }
        let progress = try decoded.get()
        return (Array(bytes[progress.data]), progress.isComplete)
    }

    /// Parses the version and status code at the start of `input` as a head without a reason phrase or fields.
    private static func leadingStatus(of input: [UInt8], _ fields: borrowing HeaderFieldTable) throws(HTTPError) -> Int?
    {
        var prefix = Array(input.prefix(statusPrefixLength))
        if prefix.count == statusPrefixLength {
            // Only a prefix of the status line is parsed. If it ends in a letter or digit, the status code may be
            // longer than three digits, so reject it.
            if let last = prefix.last, last.isASCIILetterOrDigit { throw .invalidStatusCode }
            prefix += [.lineFeed, .lineFeed]
        }
        return try head(of: prefix, fields).map { Int($0.traits.status) }
    }

    private static func head(of input: [UInt8], _ fields: borrowing HeaderFieldTable) throws(HTTPError) -> ResponseHead?
    {
        var progress = HeadParseProgress()
        let result = input.withUnsafeBytes {
            parse($0, to: .get, fields: fields, progress: &progress, limits: interimLimits)
        }
        switch result {
        case .complete(let head): return head
        case .incomplete: return nil
        case .invalid(let error): throw error
        }
    }
}
