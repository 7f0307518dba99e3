extension JSON5Value {
    /// The value as indented JSON, with the keys in their original order.
    package var jsonText: String {
        var text = ""
        write(to: &text, indent: "\n")
        return text + "\n"
    }

    private func write(to text: inout String, indent: String) {
        func list<Element>(
            _ elements: [Element], _ brackets: (String, String), _ write: (Element, inout String) -> Void
        ) {
            text += brackets.0
            for (index, element) in elements.enumerated() {
                text += "\(index == 0 ? "" : ",")\(indent)  "
                write(element, &text)
            }
            text += (elements.isEmpty ? "" : indent) + brackets.1
        }
        switch content {
        case .null: text += "null"
        case .boolean(let value): text += "\(value)"
        case .number(let number):
            text += number.integer.map { "\($0)" } ?? (number.value.isFinite ? "\(number.value)" : "null")
        case .string(let string): Self.write(string, to: &text)
        case .array(let elements): list(elements, ("[", "]")) { $0.write(to: &$1, indent: indent + "  ") }
        case .object(let members):
            list(members, ("{", "}")) { member, text in
                Self.write(member.key, to: &text)
                text += ": "
                member.value.write(to: &text, indent: indent + "  ")
            }
        }
    }

    private static func write(_ string: String, to text: inout String) {
        text += "\""
        for scalar in string.unicodeScalars {
            switch scalar {
            case "\"", "\\": text += "\\\(scalar)"
            case "\n": text += "\\n"
            case "\u{0}"..."\u{1f}", "\u{7f}"..."\u{9f}":
                text += "\\u00\(scalar.value < 16 ? "0" : "")\(String(scalar.value, radix: 16))"
            default: text.unicodeScalars.append(scalar)
            }
        }
        text += "\""
    }
}
