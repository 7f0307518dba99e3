import HTTP

/// Parses haproxy.cfg into sections, whose children are its other lines.
enum HAProxyParser {
    static let sections = """
        global defaults frontend backend listen userlist peers resolvers mailers cache program http-errors ring
        log-forward fcgi-app crt-store traces acme log-profile
        """.words
    /// The next word is part of the name of these directives.
    private static let families = """
        no option timeout stats http-request http-response http-after-response http-check tcp-check tcp-request
        tcp-response compression filter monitor
        """.words

    static func parse(_ file: SourceFile, into result: inout [Directive], _ reader: SourceReader) throws(SourceError) {
        for (line, bytes) in file.lines {
            let words = try words(in: bytes, at: line)
            guard let first = words.first else { continue }
            var count = families.contains(first) ? 2 : 1
            if words.starts(with: ["no", "option"]) { count = 3 }
            let name = words.prefix(count).joined(separator: " ")
            let directive = try reader.directive([name] + words.dropFirst(count), at: line)
            if sections.contains(first) || result.last?.children.append(directive) == nil { result.append(directive) }
        }
    }

    private static func words(in line: ArraySlice<UInt8>, at place: SourceLine) throws(SourceError) -> [String] {
        var (rest, words): (ArraySlice<UInt8>, [String]) = (line, [])
        var (word, quote): ([UInt8]?, UInt8?) = (nil, nil)
        while let byte = rest.popFirst() {
            let startsName = rest.first == UInt8(ascii: "{") || quote != nil && rest.first?.isASCIILetterOrDigit == true
            switch Unicode.Scalar(byte) {
            case _ where byte == quote: quote = nil
            case _ where quote == UInt8(ascii: "'"): word?.append(byte)
            case "\"" where quote == nil, "'" where quote == nil: (word, quote) = (word ?? [], byte)
            case "#" where quote == nil: rest = []
            case " " where quote == nil, "\t" where quote == nil: words += word.take().map { [String(word: $0)] } ?? []
            case "$" where startsName: if word?.append(.unknown) == nil { word = [.unknown] }
            default:
                let byte = byte == .backslash ? unescape(&rest) : byte
                if word?.append(byte) == nil { word = [byte] }
            }
        }
        guard quote == nil else { throw SourceError(place, "this quotation mark is never closed") }
        return words + (word.map { [String(word: $0)] } ?? [])
    }

    /// A backslash before any other character stays, as regular expressions need it.
    private static func unescape(_ rest: inout ArraySlice<UInt8>) -> UInt8 {
        let known = zip(" #\\'\"$rnt".utf8, " #\\'\"$\r\n\t".utf8).first { $0.0 == rest.first }?.1
        let code = rest.first == UInt8(ascii: "x") ? UInt8(String(word: rest.dropFirst().prefix(2)), radix: 16) : nil
        rest = rest.dropFirst(known != nil ? 1 : code != nil ? 3 : 0)
        return known ?? code ?? .backslash
    }
}
