/// Hints for syntax errors that come from other formats or from word processors.
extension JSON5Parser {
    static let straightQuotesHint = "replace typographic quotes with straight ones: \""
    static let compoundKeyHint = "put a key such as \"X-Env\" in quotes; nest other keys, as in timeouts: { idle: … }"

    /// Returns the hint for another format's word for a boolean, or nil if it is none.
    package static func booleanHint(for word: String) -> String? {
        switch word.lowercased() {
        case "true", "on", "yes", "enabled": "use true"
        case "false", "off", "no", "disabled": "use false"
        default: nil
        }
    }

    static func hint(forUnexpected scalar: Unicode.Scalar) -> String? {
        switch scalar {
        case "#": "a comment starts with //"
        case ";": "separate values with commas, and start a comment with //"
        case _ where isTypographicQuote(scalar): straightQuotesHint
        case _
        where [.format, .control].contains(scalar.properties.generalCategory) && !scalar.properties.isWhitespace:
            "delete this invisible character"
        default: nil
        }
    }

    static func isTypographicQuote(_ scalar: Unicode.Scalar) -> Bool {
        !scalar.isASCII && scalar.properties.isQuotationMark
    }
}
