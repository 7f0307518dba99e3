import Model

/// A replacement of one range in the source text of a gateway file. The rest of the text stays as the operator wrote
/// it.
struct TextReplacement {
    /// The byte range to replace.
    var range: Range<Int>
    var text: String
}

extension [UInt8] {
    func replacing(_ replacements: [TextReplacement]) -> String {
        var result = self
        for replacement in replacements.sorted(by: { $0.range.lowerBound > $1.range.lowerBound }) {
            result.replaceSubrange(replacement.range, with: replacement.text.utf8)
        }
        return String(decoding: result, as: UTF8.self)
    }
}

extension JSON5Value {
    var range: Range<Int> { offset..<end }

    var elements: [JSON5Value]? {
        if case .array(let elements) = content { elements } else { nil }
    }

    /// The elements of a list as written in the source text: an array, a single value, or `null` for none.
    var listElements: [JSON5Value] { elements ?? (content == .null ? [] : [self]) }

    var string: String? {
        if case .string(let text) = content { text } else { nil }
    }

    var integer: Int? {
        if case .number(let number) = content { number.integer } else { string.flatMap(JSON5Number.init)?.integer }
    }

    subscript(_ key: String) -> JSON5Value? { member(key)?.value }

    /// Returns the text replacement that sets the `weight` of this object in the gateway file. A missing weight is
    /// inserted after `key`, which the object must have.
    func replacement(settingWeight weight: Int, after key: String) -> TextReplacement {
        if let existing = self["weight"] { return TextReplacement(range: existing.range, text: "\(weight)") }
        let position = self[key]?.end ?? end
        return TextReplacement(range: position..<position, text: ", weight: \(weight)")
    }
}
