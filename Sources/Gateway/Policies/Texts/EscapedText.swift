/// Where a text of a request is put, so that it stays text there.
enum TextForm {
    /// The value of a field, or plain text.
    case plain
    /// An address, behind its host.
    case address
    /// The value of a parameter in the query of an address.
    case parameter
    case html
    case json
    /// What the status of a gRPC call says.
    case callMessage

    /// The form of a body, by its `Content-Type`.
    init(contentType: String) {
        let type = contentType.lowercased()
        self =
            type.contains("html") || type.contains("xml")
            ? .html : type.contains("json") || type.contains("javascript") ? .json : .plain
    }

    @inline(__always)
    fileprivate func has(_ byte: UInt8) -> Bool {
        switch self {
        case .plain: byte < 0x80
        case .address: ByteSet.address.contains(byte)
        case .parameter: ByteSet.unreserved.contains(byte)
        case .html, .json: ByteSet.markup.contains(byte)
        case .callMessage: 0x20..<0x7f ~= byte && byte != .percent
        }
    }
}

extension HeadOutput {
    /// Writes what a request said. No parser lets control characters come; other than ASCII is percent-encoded everywhere.
    mutating func write(_ bytes: UnsafeRawBufferPointer, as form: TextForm) {
        for byte in bytes {
            if form.has(byte) {
                write(byte)
            } else if byte >= 0x80 {
                write(.percent, hexadecimal: byte)
            } else {
                switch form {
                case .plain, .address, .parameter, .callMessage: write(.percent, hexadecimal: byte)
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
