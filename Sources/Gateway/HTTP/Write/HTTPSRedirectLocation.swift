/// Writes the Location field (RFC 9110 section 10.2.2) that redirects a request to the same host and target over HTTPS.
public enum HTTPSRedirectLocation {
    private static let defaultPort: UInt16 = 443

    public static func write(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, port: UInt16, to output: inout HeadWriter
    ) {
        output.write("Location: https://")
        output.write(head.host, of: source)
        if port != defaultPort {
            output.write(.colon)
            output.write(decimal: UInt64(port))
        }
        if !head.isAsterisk { output.write(head.path, of: source) }
        if head.hasQuery {
            output.write(.questionMark)
            output.write(head.query, of: source)
        }
        output.write("\r\n")
    }
}
