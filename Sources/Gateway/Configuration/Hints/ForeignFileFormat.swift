import Model

/// The apparent format of a file that is not valid JSON5.
enum ForeignFileFormat {
    case empty
    /// Keys and values without the braces around them, as in the manual's excerpts.
    case fragment
    case markdown
    /// Another general format for data.
    case data(String)
    /// The configuration of another program.
    case program(String)
    case convertible(String)

    /// The amount of text that is examined. It is enough to get past a stock file's introductory comments.
    private static let sampleBytes = 32 << 10

    /// Returns the problem that names the file's format, or nil if the file is meant to be JSON5.
    static func problem(in source: ConfigurationSourceText) -> ConfigurationProblem? {
        guard let format = ForeignFileFormat(source.bytes) else { return nil }
        let (message, hint) = format.explanation
        return source.problem(at: 0, path: "syntax", message: message, hint: hint)
    }

    private var explanation: (message: String, hint: String) {
        let example = "`gwnode reference` starts with an example"
        return switch self {
        case .empty: ("the file has no settings", "write a JSON5 object; \(example)")
        case .fragment: ("the outer braces are missing", "put the whole file between { and }")
        case .markdown: ("the file has a Markdown code fence", "keep only the JSON5 between the lines with ```")
        case .data(let name): ("this looks like \(name), but gwnode reads JSON5", "convert it to JSON; \(example)")
        case .program(let name):
            ("this looks like \(name), but gwnode reads JSON5", "docs/start/coming-from.md translates its settings")
        case .convertible(let name):
            ("this looks like \(name), but gwnode reads JSON5", "`gwnode convert FILE` translates it")
        }
    }

    private init?(_ bytes: [UInt8]) {
        guard WideTextEncoding(of: bytes) == nil else { return nil }
        let lines = String(decoding: bytes.prefix(Self.sampleBytes), as: UTF8.self).split(whereSeparator: \.isNewline)
            .map(Line.init).filter { !$0.text.isEmpty && !$0.text.hasPrefix("#") && !$0.text.hasPrefix("//") }
        guard let first = lines.first else {
            guard bytes.count <= Self.sampleBytes else { return nil }
            self = .empty
            return
        }
        // A Caddyfile may start with a brace, like JSON5.
        if lines.contains(where: { $0.isDirective(among: ["reverse_proxy", "file_server", "php_fastcgi"]) }) {
            self = .program("a Caddyfile")
        } else if let format = Self.format(startingWith: first, lines) {
            self = format
        } else {
            return nil
        }
    }

    private static func format(startingWith first: Line, _ lines: [Line]) -> ForeignFileFormat? {
        if first.text.hasPrefix("{") || first.text.hasPrefix("/*") { return nil }
        if first.text.hasPrefix("```") { return .markdown }
        if lines.contains(where: { $0.text.hasPrefix("<VirtualHost") }) { return .program("Apache's configuration") }
        if first.text.hasPrefix("<") { return .data("XML or HTML") }
        if first.isDirective(among: ["export", "const", "module.exports"]) { return .data("JavaScript") }
        if first.isTableHeader || first.afterKey.hasPrefix("=") { return .data("TOML") }
        if first.text.hasPrefix("---") { return .data("YAML") }
        if first.startsWithKey {
            let hasYAMLBlocks = lines.contains { $0.text.hasPrefix("- ") || $0.afterKey == ":" }
            let hasPunctuation = lines.contains { ",]}".contains($0.lastCharacter) }
            return hasPunctuation && !hasYAMLBlocks ? .fragment : .data("YAML")
        }
        if first.isDirective(among: ["global_defs", "vrrp_instance", "vrrp_script"]) {
            return .convertible("keepalived.conf")
        }
        if lines.contains(where: { $0.lastCharacter == ";" }) { return .convertible("nginx.conf") }
        if first.isDirective(among: ["global", "defaults", "frontend", "backend", "listen"]) {
            return .convertible("haproxy.cfg")
        }
        return first.text.hasSuffix(" {") && !first.text.hasPrefix("[") ? .program("a Caddyfile") : nil
    }

    private struct Line {
        /// The line without indentation and without a trailing comment.
        let text: String

        init(_ line: Substring) {
            let words = line.split { $0.isWhitespace || $0 == "\u{feff}" }
            text = (words.prefix(1) + words.dropFirst().prefix { !$0.hasPrefix("#") && !$0.hasPrefix("//") })
                .joined(separator: " ")
        }

        var lastCharacter: Character { text.last ?? " " }

        /// The text after the first word, or nothing if the line does not start with one.
        var afterKey: Substring {
            let key = text.prefix(while: Self.isKeyCharacter)
            return key.isEmpty ? "" : text[key.endIndex...].drop { $0 == " " }
        }

        /// Whether the line starts with a key and a colon, as opposed to `host:80` or a URL.
        var startsWithKey: Bool { afterKey.first == ":" && " [{\"'".contains(afterKey.dropFirst().first ?? " ") }

        var isTableHeader: Bool {
            let name = text.drop { $0 == "[" }.prefix { $0 != "]" }
            return text.hasPrefix("[") && text.hasSuffix("]") && name.first?.isLetter == true
                && name.allSatisfy(Self.isKeyCharacter)
        }

        func isDirective(among names: [Substring]) -> Bool {
            names.contains(text.prefix { $0 != " " }) && !afterKey.hasPrefix(":")
        }

        private static func isKeyCharacter(_ character: Character) -> Bool {
            character.isLetter || character.isNumber || "_-.$\"'".contains(character)
        }
    }
}
