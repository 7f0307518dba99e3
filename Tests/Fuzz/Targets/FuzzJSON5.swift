import Model

/// Fuzzes a JSON5 document. Positions must lie where error messages and edits expect them, and `JSONValue` must agree
/// on every input that is JSON, and on the JSON that is written.
func fuzzJSON5(_ input: [UInt8]) {
    let value: JSON5Value
    do throws(JSON5SyntaxError) { value = try JSON5Parser.parse(input) } catch {
        check(0...input.count ~= error.offset, "the error lies outside the document")
        return check(JSONValue(input) == nil, "valid JSON is refused: \(error)")
    }
    checkPositions(of: value, in: input)
    let json = Array(value.jsonText.utf8)
    check((try? JSON5Parser.parse(json))?.jsonText == value.jsonText, "the value changes when it is read again")
    if let strict = JSONValue(input) { check(value.equals(strict), "JSONValue reads another value") }
    check(JSONValue(json).map(value.equals) ?? value.hasDuplicateKeys, "the written JSON has another value")
}

private func checkPositions(of value: JSON5Value, in input: [UInt8]) {
    var position = value.offset
    for child in value.children {
        check(position < child.offset && child.end < value.end, "values overlap")
        checkPositions(of: child, in: input)
        position = child.end
    }
    guard value.children.isEmpty else { return }
    // Without the spaces, a string of NUL characters could be mistaken for UTF-16.
    let alone = try? JSON5Parser.parse(Array("    ".utf8) + input[value.offset..<value.end])
    check(alone?.jsonText == value.jsonText, "the text at a value's position is another value")
}

extension JSON5Value {
    fileprivate var children: [JSON5Value] {
        switch content {
        case .array(let elements): elements
        case .object(let members): members.map(\.value)
        case .null, .boolean, .number, .string: []
        }
    }

    fileprivate var hasDuplicateKeys: Bool {
        if case .object(let members) = content, Set(members.map(\.key)).count < members.count { return true }
        return children.contains(where: \.hasDuplicateKeys)
    }

    fileprivate func equals(_ other: JSONValue) -> Bool {
        switch (content, other) {
        case (.null, .null): true
        case (.boolean(let left), .boolean(let right)): left == right
        case (.string(let left), .string(let right)): left.equalsExactly(right)
        case (.number(let number), .null): !number.value.isFinite
        case (.number(let number), .number(let literal)):
            Int(literal).map { $0 == number.integer } ?? (Double(literal) == number.value)
        case (.array(let left), .array(let right)): left.elementsEqual(right) { $0.equals($1) }
        case (.object(let left), .object(let right)):
            left.count == right.count && left.allSatisfy { other[$0.key].map($0.value.equals) == true }
        default: false
        }
    }
}
