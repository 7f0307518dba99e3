import Posix

/// A sample fetch with its flags and the values that it is compared with, such as `hdr_beg(host) -i www.`.
struct Sample {
    let fetch: String
    let argument: String
    var converters: [String]
    private(set) var method: String
    var ignoresCase: Bool
    var values: [String] = []
    /// Whether a port may follow where a value ends.
    var ignoresPort: Bool = false

    init(_ words: [String], at line: SourceLine, _ reader: SourceReader) throws(Unsupported) {
        var (parts, depth): ([String], Int) = ([""], 0)
        for character in words.first ?? "" {
            depth += character == "(" ? 1 : character == ")" ? -1 : 0
            if character == ",", depth == 0 { parts.append("") } else { parts[parts.count - 1].append(character) }
        }
        let name = String(parts[0].prefix { $0 != "(" })
        let suffix = "beg end sub reg dir dom".words.first { name.hasSuffix("_\($0)") }
        fetch = suffix == nil ? name : String(name.dropLast(4))
        argument = String(parts[0].dropFirst(name.count + 1).dropLast())
        (method, ignoresCase) = (suffix ?? "str", parts.contains("lower"))
        converters = parts.dropFirst().filter { $0 != "lower" }
        var rest = words.dropFirst()
        while let flag = rest.first, flag.hasPrefix("-"), rest.removeFirst() != "--" {
            switch flag {
            case "-i": ignoresCase = true
            case "-n": break
            case "-m": method = rest.popFirst() ?? ""
            case "-f": values += try reader.list(rest.popFirst() ?? "", at: line)
            default: throw .arguments
            }
        }
        values += rest
    }

    /// - Parameter isList: Whether each element of a comma-separated list is compared.
    func expressions(delimiters: String, isList: Bool = false, isPath: Bool = false) throws(Unsupported)
        -> [SearchExpression]
    {
        let (start, end) = isList ? (#"(^|,\s*)"#, #"(\s*,|$)"#) : ("^", "$")
        let word = ("(^|[\(delimiters)])", "([\(delimiters)]|$)")
        let ends = [
            "str": (start, end), "beg": (start, ""), "end": ("", end), "sub": ("", ""), "dir": word, "dom": word,
        ]
        guard converters.isEmpty, method == "reg" || ends[method] != nil else { throw .match }
        let texts = values.map { value in
            let trimmed = value.drop(while: delimiters.contains).reversed().drop(while: delimiters.contains).reversed()
            return SearchExpression.escaping(method.isOne(of: "dir dom") ? String(trimmed) : value)
        }
        let sources = ends[method].map { ends in
            texts.chunks(of: 32).map { "\(ends.0)(\($0.joined(separator: "|")))\(ends.1)" }
        }
        let own = values.map { value in
            let inner = value.removing(prefix: "^").map { start + $0 } ?? value
            return inner.hasSuffix("\\$") ? inner : inner.removing(suffix: "$").map { $0 + end } ?? inner
        }
        return try (sources ?? own).map { source throws(Unsupported) in
            try .init(
                ignoresPort ? source.replacing("$", with: "(:[0-9]*)?$") : source, ignoresCase: ignoresCase,
                isDecoded: isPath)
        }
    }
}
