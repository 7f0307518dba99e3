import HTTP

/// A string with placeholders for values from the request, such as `https://example.org{path}{query}`.
package struct Template: Hashable, Sendable {
    /// A request value that a template can insert. The raw value is the name between the braces.
    package enum Variable: String, Hashable, Sendable, CaseIterable {
        /// The requested host, without a port.
        case host
        /// A template variable that expands to the requested path.
        case path
        /// The remainder of the path after the route's prefix. It is empty or starts with exactly one slash.
        case rest
        /// The query including its question mark, or an empty string if the request has no query.
        case query
        /// The request's scheme, `http` or `https`.
        case scheme
        /// The client's IP address.
        case client
        case requestId
        /// A template variable that expands to the name of the authenticated consumer. It is empty before
        /// authentication and if there is no consumer.
        case consumer
        /// The complete requested URL, percent-encoded for use in a query.
        case url
    }

    package enum Part: Hashable, Sendable {
        /// Literal text, which is never empty and never adjacent to another literal part.
        case text(String)
        case variable(Variable)
    }

    package private(set) var parts: [Part] = []

    /// Creates a template of literal text, without parsing placeholders.
    package init(_ text: String) {
        if !text.isEmpty { parts = [.text(text)] }
    }

    /// The error for the first placeholder in a template that names no known variable.
    package struct UnknownVariableError: Error {
        package var name: String
    }

    /// Parses a template. Only an alphanumeric name in braces is a placeholder, so JSON and CSS remain literal. A
    /// doubled opening brace escapes a placeholder: `{{host}` yields the text `{host}`.
    package init(parsing source: String) throws(UnknownVariableError) {
        var text: [UInt8] = []
        var rest = Array(source.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "{") else {
                text.append(byte)
                continue
            }
            let isEscaped = rest.first == byte
            let identifier = (isEscaped ? rest.dropFirst() : rest).prefix(while: \.isASCIILetterOrDigit)
            guard !identifier.isEmpty, rest[identifier.endIndex...].first == UInt8(ascii: "}") else {
                text.append(byte)
                continue
            }
            let name = String(decoding: identifier, as: UTF8.self)
            rest = rest[(identifier.endIndex + 1)...]
            if isEscaped {
                text += "{\(name)}".utf8
                continue
            }
            guard let variable = Variable(rawValue: name) else { throw UnknownVariableError(name: name) }
            append(text)
            text = []
            parts.append(.variable(variable))
        }
        append(text)
    }

    private mutating func append(_ text: [UInt8]) {
        if !text.isEmpty { parts.append(.text(String(decoding: text, as: UTF8.self))) }
    }
}
