import HTTP
import Posix

/// Parses the nested blocks of nginx and keepalived. A semicolon ends a directive of nginx, and a line one of keepalived.
struct BlockParser {
    private enum Token { case word(String), terminator, open, close, end }

    /// Returns the directives that stand for an `include`, given the block that it is in.
    typealias Includer = (Directive, _ parent: Directive?, _ depth: Int) throws(SourceError) -> [Directive]

    private let file: SourceFile
    private let isNginx: Bool
    private let reader: SourceReader
    private let include: Includer
    private var rest: ArraySlice<UInt8>
    private var number = 1

    static func parse(
        _ file: SourceFile, as dialect: Dialect, depth: Int, _ reader: SourceReader, include: @escaping Includer
    ) throws(SourceError) -> [Directive] {
        try file.refuseUnusableText()
        var parser = BlockParser(
            file: file, isNginx: dialect == .nginx, reader: reader, include: include, rest: file.bytes[...])
        return try parser.block(of: nil, depth: depth)
    }

    private var line: SourceLine { SourceLine(file: file.path, number: number) }

    private mutating func block(of parent: Directive?, depth: Int) throws(SourceError) -> [Directive] {
        guard depth <= SourceReader.maxDepth else {
            throw SourceError(line, "blocks and includes are nested more than \(SourceReader.maxDepth) deep")
        }
        var (directives, words, start): ([Directive], [String], SourceLine) = ([], [], line)
        while true {
            let token = try next()
            if case .word(let word) = token {
                if words.isEmpty { start = line }
                words.append(word)
                continue
            }
            let directive = words.isEmpty ? nil : try reader.directive(words, at: start)
            words = []
            if let directive {
                directives +=
                    [directive] + (directive.name == "include" ? try include(directive, parent, depth + 1) : [])
            }
            switch token {
            case .word, .terminator: break
            case .open:
                // keepalived allows the brace on a line of its own.
                guard let owner = directive ?? (isNginx ? nil : directives.last) else {
                    throw SourceError(line, "this { follows no directive; remove it, or the ; before it")
                }
                if owner.name.hasSuffix("_lua_block") {
                    skipLua()
                } else {
                    owner.children += try block(of: owner, depth: depth + 1)
                }
            case .close, .end:
                if isNginx, directive != nil { throw SourceError(start, "this directive lacks its final ;") }
                if case .close = token, parent == nil { throw SourceError(line, "this } closes no block; remove it") }
                if case .end = token, let parent { throw SourceError(parent.line, "this block lacks its closing }") }
                return directives
            }
        }
    }

    private mutating func take() -> UInt8? {
        if rest.first == .lineFeed { number += 1 }
        return rest.popFirst()
    }

    private mutating func next() throws(SourceError) -> Token {
        while let byte = rest.first {
            switch Unicode.Scalar(byte) {
            case _ where byte == UInt8(ascii: "#") || byte == UInt8(ascii: "!") && !isNginx:
                rest = rest.drop { $0 != .lineFeed }
                continue
            case " ", "\t", "\n", "{", "}": _ = take()
            case ";" where isNginx: _ = take()
            default: return .word(try word())
            }
            if byte == (isNginx ? .semicolon : .lineFeed) { return .terminator }
            if byte == UInt8(ascii: "{") { return .open }
            if byte == UInt8(ascii: "}") { return .close }
        }
        return .end
    }

    private mutating func word() throws(SourceError) -> String {
        var (bytes, start): ([UInt8], SourceLine) = ([], line)
        let quote = "\"'".utf8.contains(rest[rest.startIndex]) ? take() : nil
        while let byte = rest.first {
            let isInVariable =
                byte == UInt8(ascii: "{") ? bytes.last == UInt8(ascii: "$") : bytes.first == UInt8(ascii: "$")
            let endsWord =
                byte == UInt8(ascii: "{") || !isNginx && byte == UInt8(ascii: "}")
                ? !isInVariable : (isNginx ? " \t\n;" : " \t\n").utf8.contains(byte)
            if quote == nil ? endsWord : !isNginx && byte == .lineFeed { break }
            _ = take()
            if byte == quote { return try checked(bytes, at: start) }
            guard byte == .backslash, let escaped = take() else {
                bytes.append(byte)
                continue
            }
            let known = zip("\"'\\trn".utf8, "\"'\\\t\r\n".utf8).first { $0.0 == escaped }
            bytes += known.map { [$0.1] } ?? [byte, escaped]
        }
        guard quote == nil else { throw SourceError(start, "this quotation mark is never closed") }
        return try checked(bytes, at: start)
    }

    /// nginx's own variables are lowercase, so `${NAME}` awaits envsubst.
    private func checked(_ bytes: [UInt8], at line: SourceLine) throws(SourceError) -> String {
        let word = String(word: bytes)
        if isNginx, bytes.contains(UInt8(ascii: "{")),
            word.split(separator: "${", omittingEmptySubsequences: false).dropFirst().contains(where: {
                $0.first?.isUppercase == true
            })
        {
            throw SourceError(line, "this is a template with environment variables; convert the output of `nginx -T`")
        }
        return word
    }

    private mutating func skipLua() {
        var (depth, closing): (Int, UInt8?) = (1, nil)
        while depth > 0, let byte = take() {
            switch Unicode.Scalar(byte) {
            case _ where closing != nil:
                if byte == closing || byte == .lineFeed { closing = nil } else if byte == .backslash { _ = take() }
            case "\"", "'": closing = byte
            case "-" where rest.first == byte: closing = .lineFeed
            default: depth += byte == UInt8(ascii: "{") ? 1 : byte == UInt8(ascii: "}") ? -1 : 0
            }
        }
    }
}
