/// A parsed JSON5 value with its position in the source text.
package struct JSON5Value: Equatable, Sendable {
    package indirect enum Content: Equatable, Sendable {
        case null
        case boolean(Bool)
        case number(JSON5Number)
        case string(String)
        case array([JSON5Value])
        /// An object's members in source order. Duplicate keys are preserved, and the code that reads the object must
        /// reject them.
        case object([JSON5Member])
    }

    package var content: Content
    /// The byte offset in the source text at which the value starts.
    package var offset: Int
    /// The offset just past the value's last byte in the source text.
    package var end: Int

    package init(content: Content, offset: Int, end: Int) {
        self.content = content
        self.offset = offset
        self.end = end
    }

    /// The value's type with its article, such as "a number", for error messages.
    package var kind: String {
        switch content {
        case .null: "null"
        case .boolean: "a boolean"
        case .number: "a number"
        case .string: "a string"
        case .array: "an array"
        case .object: "an object"
        }
    }
}

package struct JSON5Member: Equatable, Sendable {
    package var key: String
    /// The byte offset in the source text at which the key starts.
    package var keyOffset: Int
    package var value: JSON5Value
}

extension JSON5Member {
    /// Creates a member for a key that a shorthand form implies. The key takes the source position of its value.
    package init(implied key: String, _ value: JSON5Value) {
        self.init(key: key, keyOffset: value.offset, value: value)
    }
}

package struct JSON5Number: Equatable, Sendable {
    /// The number as it is written in the source text.
    package var literal: String
    /// The numeric value, which may be infinite or NaN because JSON5 allows `Infinity` and `NaN`.
    package var value: Double
    /// The value as an integer, or nil if it has a fraction or does not fit.
    package var integer: Int?

    package init(literal: String, value: Double, integer: Int?) {
        self.literal = literal
        self.value = value
        self.integer = integer
    }
}

/// A JSON5 syntax error with its position and a hint for fixing it.
package struct JSON5SyntaxError: Error, Sendable {
    /// The byte offset of the error in the source text.
    package var offset: Int
    package var message: String
    package var hint: String
}

extension JSON5Value {
    /// Returns the first member with this key, or nil if there is none or the value is not an object.
    package func member(_ key: String) -> JSON5Member? {
        switch content {
        case .object(let members): members.first { $0.key == key }
        case .null, .boolean, .number, .string, .array: nil
        }
    }
}
