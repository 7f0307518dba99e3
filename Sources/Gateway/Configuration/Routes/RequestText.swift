/// Text with places for what a request says, such as `https://example.org{path}{query}`.
package struct RequestText: Hashable, Sendable {
    /// What is known of a request. The raw value is the name in files.
    package enum Variable: String, Hashable, Sendable, CaseIterable {
        /// The host that was asked for, without a port.
        case host
        /// The path that was asked for.
        case path
        /// What the path has behind the route's: empty, or beginning with exactly one slash.
        case rest
        /// With its question mark; empty without a query.
        case query
        /// `http` or `https`.
        case scheme
        /// The client's address.
        case client
        case requestId
        /// The name of the consumer who asks; empty without one, and until it is known.
        case consumer
        /// The whole address that was asked for, encoded so that it can stand in a query.
        case url
    }

    package enum Piece: Hashable, Sendable {
        /// Never empty, and never beside another one.
        case text(String)
        case variable(Variable)
    }

    package private(set) var pieces: [Piece] = []

    /// Text without any variable.
    package init(_ text: String) {
        if !text.isEmpty { pieces = [.text(text)] }
    }

    /// The first word in braces that is no variable.
    package struct UnknownVariable: Error {
        package var word: String
    }

    /// Only a word in braces is a variable, so that JSON and CSS are text. A second brace in front keeps one from being
    /// read as such: `{{host}` is the text `{host}`.
    package init(parsing source: String) throws(UnknownVariable) {
        var text: [UInt8] = []
        var rest = Array(source.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "{") else {
                text.append(byte)
                continue
            }
            let isEscaped = rest.first == byte
            let word = (isEscaped ? rest.dropFirst() : rest).prefix(while: \.isASCIILetterOrDigit)
            guard !word.isEmpty, rest[word.endIndex...].first == UInt8(ascii: "}") else {
                text.append(byte)
                continue
            }
            let name = String(decoding: word, as: UTF8.self)
            rest = rest[(word.endIndex + 1)...]
            if isEscaped {
                text += "{\(name)}".utf8
                continue
            }
            guard let variable = Variable(rawValue: name) else { throw UnknownVariable(word: name) }
            append(text)
            text = []
            pieces.append(.variable(variable))
        }
        append(text)
    }

    private mutating func append(_ text: [UInt8]) {
        if !text.isEmpty { pieces.append(.text(String(decoding: text, as: UTF8.self))) }
    }
}
