import HTTP
import Model
import Posix

extension Schema where Value == Int {
    /// Returns the schema of a size in bytes, written as a number or as a string with a unit.
    static func size(_ range: ClosedRange<Int>) -> Schema {
        let number = integer(range)
        let expected = "\(number.shape.summary), or a size such as \"64MB\""
        return Schema(.scalar(expected, .size(range))) { node, reader in
            guard case .string(let text) = node.content else { return number.read(node, &reader) }
            let size = parseSize(text)
            if let size, range.contains(size) { return size }
            reader.reject(node, "\(quoted(text)) is \(size == nil ? "not a size" : "out of range")", "use \(expected)")
            return nil
        }
    }

    /// The schema of the maximum size of a request body.
    static var bodyLimit: Schema {
        size(0...(1 << 50)).warning(
            unless: { $0 > 0 }, message: "0 rejects every request that has a body; it does not mean \"no limit\"",
            hint: "to allow any size, use \"1048576GiB\"")
    }
}

/// Parses a number and a size unit, and rounds down to whole bytes. Returns nil for any other text and on overflow.
private func parseSize(_ text: String) -> Int? {
    var rest = text[...]
    guard let size = QuantityText(consuming: &rest), rest.isEmpty, let unit = bytes(per: size.unit),
        let (count, isExact) = size.multiplied(by: unit), isExact || unit > 1
    else { return nil }
    return Int(exactly: count)
}

/// A letter alone is a power of 1024, as in nginx, HAProxy and systemd.
private func bytes(per unit: Substring) -> UInt64? {
    switch unit.lowercased() {
    case "b", "byte", "bytes": 1
    case "kb": 1000
    case "mb": 1_000_000
    case "gb": 1_000_000_000
    case "tb": 1_000_000_000_000
    case "k", "ki", "kib": 1 << 10
    case "m", "mi", "mib": 1 << 20
    case "g", "gi", "gib": 1 << 30
    case "t", "ti", "tib": 1 << 40
    default: nil
    }
}

extension Schema where Value == Nanoseconds {
    static func duration(from minimum: Nanoseconds, to maximum: Nanoseconds) -> Schema {
        let bounds = "from \(durationText(minimum)) to \(durationText(maximum))"
        let expected = "a duration \(bounds), such as \"500ms\", \"2s\" or \"1m\""
        return text(expected, kind: .duration(minimum...maximum), write: { quoted(durationText($0)) }) {
            text throws(SchemaValueError) in
            guard let duration = parseDuration(text) else {
                let problem =
                    parseDuration(text + "s") != nil && text.last?.isNumber == true
                    ? "lacks a unit" : "is not a duration"
                throw SchemaValueError(message: "\(quoted(text)) \(problem)", hint: "use \(expected)")
            }
            guard minimum <= duration && duration <= maximum else {
                throw SchemaValueError(message: "\(quoted(text)) is out of range", hint: "use a duration \(bounds)")
            }
            return duration
        }
    }

    /// Returns the schema of a timeout of up to a week, for streams and long polls.
    static func longTimeout(from minimum: Nanoseconds = .milliseconds(10)) -> Schema {
        duration(from: minimum, to: .seconds(7 * 86_400))
    }
}
