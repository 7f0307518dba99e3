import Model
import Posix

private let payloadBytes = 1...4096

extension SchemaField where Value == HealthCheck.Payload? {
    static var healthCheckSend: SchemaField {
        let payload = Schema<[UInt8]>.binary.map { HealthCheck.Payload.binary($0) }
            .orShorthand(Schema<SecretText>.secretText("a string", bytes: payloadBytes)) { .text($0) }
        return .optional("send", payload, parts: .allowed, "Text or bytes to send after connecting. Default: nothing.")
            .example(#""PING\r\n""#)
    }
}

extension SchemaField where Value == [UInt8]? {
    static var healthCheckExpect: SchemaField {
        .optional(
            "expect", Schema<[UInt8]>.expectedBytes, parts: .allowed,
            "Text or bytes that the first 16 KiB of the reply must contain. Default: no reply is needed."
        ).example(#""+PONG""#)
    }
}

extension Schema where Value == [UInt8] {
    static var expectedBytes: Schema { binary.orShorthand(utf8) { $0 } }

    fileprivate static var binary: Schema {
        let hex = SchemaField<[UInt8]>.required(
            "hex", hexadecimal, parts: .allowed, "Bytes as pairs of hexadecimal digits.")
        return object(hex.example(#""00 0a ff""#)) { (bytes: [UInt8]) in bytes }
    }

    private static var utf8: Schema {
        let expected = "a string of 1 to \(payloadBytes.upperBound) bytes"
        return text(expected) { text throws(SchemaValueError) in
            guard payloadBytes.contains(text.utf8.count) else {
                throw SchemaValueError(message: "found \(text.utf8.count) bytes", hint: "use \(expected)")
            }
            return Array(text.utf8)
        }
    }

    private static var hexadecimal: Schema {
        let expected = "1 to \(payloadBytes.upperBound) pairs of hexadecimal digits, with optional spaces"
        return text(expected) { text throws(SchemaValueError) in
            let characters = text.filter { $0 != " " }
            let digits: [Int] = characters.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
            guard digits.count == characters.count, digits.count.isMultiple(of: 2),
                payloadBytes.contains(digits.count / 2)
            else { throw SchemaValueError(message: "not a sequence of bytes", hint: "use \(expected)") }
            return stride(from: 0, to: digits.count, by: 2).map { (index: Int) in
                UInt8(digits[index] * 16 + digits[index + 1])
            }
        }
    }
}
