/// The connection preface that an HTTP/2 client sends first (RFC 9113 section 3.4). No server accepts it as an HTTP/1.1
/// request.
public enum ConnectionPreface {
    public enum PrefaceMatch: Sendable {
        case complete
        /// The bytes so far are a prefix of the preface, and more are needed to decide.
        case partial
        case none
    }

    public static let text: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

    public static func match(_ bytes: UnsafeRawBufferPointer) -> PrefaceMatch {
        let count = min(bytes.count, text.utf8CodeUnitCount)
        guard UnsafeRawBufferPointer(start: text.utf8Start, count: count).elementsEqual(bytes[..<count]) else {
            return .none
        }
        return count == text.utf8CodeUnitCount ? .complete : .partial
    }
}
