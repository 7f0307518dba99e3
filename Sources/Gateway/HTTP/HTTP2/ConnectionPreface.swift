/// What a client of HTTP/2 sends first, RFC 9113 section 3.4. As a request of HTTP/1.1 it is none that anybody serves.
package enum ConnectionPreface {
    package enum Match: Sendable {
        case whole
        /// So far.
        case beginning
        case none
    }

    package static let text: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

    package static func match(_ bytes: UnsafeRawBufferPointer) -> Match {
        let count = min(bytes.count, text.utf8CodeUnitCount)
        guard UnsafeRawBufferPointer(start: text.utf8Start, count: count).elementsEqual(bytes[..<count]) else {
            return .none
        }
        return count == text.utf8CodeUnitCount ? .whole : .beginning
    }
}
