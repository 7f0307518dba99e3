import HTTP

/// The context into which request data is inserted, which determines how the data must be escaped.
enum EscapingContext {
    /// The request data is inserted into a header field value or a plain-text body.
    case plain
    /// The request data is inserted into the part of a URL after the authority.
    case url
    case queryParameter
    /// A percent-encoded path segment is inserted into a path. A semicolon would end a cookie's `Path` attribute.
    case pathSegment
    /// Percent-encoded data is inserted into a URL as one component.
    case encodedComponent
    /// A percent-encoded path is inserted into the value of a query parameter.
    case pathInQuery
    /// The request data is inserted into `Set-Cookie`, where a semicolon would start an attribute.
    case setCookie
    case html
    case json
    /// The request data is inserted into the value of the `grpc-message` field.
    case grpcMessage

    /// Chooses the escaping for a body from its `Content-Type`.
    init(contentType: String) {
        let type = contentType.lowercased()
        self =
            type.contains("html") || type.contains("xml")
            ? .html : type.contains("json") || type.contains("javascript") ? .json : .plain
    }

    @inline(__always)
    fileprivate func allowsUnescaped(_ byte: UInt8) -> Bool {
        switch self {
        case .plain: byte < 0x80
        case .url: ASCIICharacterSet.urlSafe.contains(byte)
        case .queryParameter: ASCIICharacterSet.unreserved.contains(byte)
        case .pathSegment: ASCIICharacterSet.urlSafe.contains(byte) && byte != .semicolon
        case .encodedComponent: ASCIICharacterSet.unreserved.contains(byte) || byte == .percent
        case .pathInQuery:
            ASCIICharacterSet.urlSafe.contains(byte) && byte != UInt8(ascii: "&") && byte != UInt8(ascii: "+")
        case .setCookie: byte < 0x80 && byte != .semicolon
        case .html, .json: ASCIICharacterSet.markupSafe.contains(byte)
        case .grpcMessage: 0x20..<0x7f ~= byte && byte != .percent
        }
    }
}

extension HeadWriter {
    /// Writes request data, escaped for `context`. The parsers have already rejected control characters, and non-ASCII
    /// bytes are percent-encoded in every context.
    mutating func write(_ bytes: UnsafeRawBufferPointer, as context: EscapingContext) {
        for byte in bytes {
            if context.allowsUnescaped(byte) {
                write(byte)
            } else if byte >= 0x80 {
                write(.percent, hexadecimal: byte)
            } else {
                switch context {
                case .plain, .url, .queryParameter, .pathSegment, .encodedComponent, .pathInQuery, .setCookie,
                    .grpcMessage:
                    write(.percent, hexadecimal: byte)
                case .html:
                    write("&#")
                    write(decimal: UInt64(byte))
                    write(.semicolon)
                case .json:
                    write("\\u0")
                    write(UInt8(ascii: "0"), hexadecimal: byte)
                }
            }
        }
    }

    private mutating func write(_ first: UInt8, hexadecimal byte: UInt8) {
        write(first)
        write((byte >> 4).hexadecimalDigit)
        write((byte & 15).hexadecimalDigit)
    }
}
