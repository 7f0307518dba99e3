/// Serializes a complete response that the gateway generates itself.
public enum LocalResponseWriter {
    /// Large enough for any local response head: a Location value can be as long as a request head, and a route may add
    /// field lines.
    public static let headCapacity = HeadLimits.standardBytes + AddedHeaderLines.maximumBytes + (8 << 10)
    /// Large enough for any configured response body, with its variables expanded for an ordinary request.
    public static let bodyCapacity = 128 << 10

    /// Writes the response head directly before `body` and returns the bytes to send. `body` must start at offset
    /// `headCapacity` of `buffer`.
    ///
    /// - Parameters:
    ///   - contentType: The media type of the body, or empty if there is no body.
    ///   - isHead: True for a HEAD request, whose response omits the body.
    public static func write(
        status: UInt16, contentType: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer, isHead: Bool,
        settings: ResponseHeadWriteOptions,
        retryAfterSeconds: Int? = nil, into buffer: UnsafeMutableRawBufferPointer
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(UnsafeMutableRawBufferPointer(rebasing: buffer[..<headCapacity]))
        output.write("HTTP/1.1 ")
        output.write(decimal: UInt64(status))
        output.write(.space)
        output.write(ReasonPhrase.of(status))
        output.write("\r\n")
        if !contentType.isEmpty {
            output.write("Content-Type: ")
            output.write(contentType)
            output.write("\r\n")
        }
        output.write("Date: ")
        output.write(settings.date)
        output.write("\r\n")
        if let retryAfterSeconds {
            output.write("Retry-After: ")
            output.write(decimal: UInt64(retryAfterSeconds))
            output.write("\r\n")
        }
        settings.edits.write(to: &output)
        if settings.announcesClose {
            output.write("Connection: close\r\n")
        } else if settings.clientVersion == .http10 {
            output.write("Connection: keep-alive\r\n")
        }
        if status != 204, status != 304 { HopFieldWriter.writeContentLength(UInt64(body.count), to: &output) }
        output.write("\r\n")
        guard let count = output.count else { preconditionFailure("the buffer is too small") }
        let start = buffer.baseAddress! + headCapacity - count
        start.copyMemory(from: buffer.baseAddress!, byteCount: count)
        return UnsafeRawBufferPointer(start: start, count: isHead ? count : count + body.count)
    }
}
