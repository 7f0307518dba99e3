/// Writes the fields that each hop generates for itself: Via, Upgrade and the framing fields.
public enum HopFieldWriter {
    /// Returns the Via line for a message that was received with `version`. The gateway uses a pseudonym instead of its
    /// host name.
    @inline(__always)
    static func via(_ version: HTTPVersion) -> StaticString {
        switch version {
        case .http10: "Via: 1.0 gwnode\r\n"
        case .http11: "Via: 1.1 gwnode\r\n"
        case .http2: "Via: 2.0 gwnode\r\n"
        }
    }

    @inline(__always)
    public static func writeFraming(_ framing: BodyFraming, to output: inout HeadWriter) {
        switch framing {
        case .none, .untilClose: break
        case .length(let count): writeContentLength(count, to: &output)
        case .chunked: output.write("Transfer-Encoding: chunked\r\n")
        }
    }

    @inline(__always)
    static func writeContentLength(_ count: UInt64, to output: inout HeadWriter) {
        output.write("Content-Length: ")
        output.write(decimal: count)
        output.write("\r\n")
    }

    static func writeUpgrade(
        _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, count: Int, to output: inout HeadWriter
    ) {
        for index in 0..<count where fields[index].known == .upgrade {
            output.write("Upgrade: ")
            output.write(fields[index].value, of: source)
            output.write("\r\n")
        }
    }
}
