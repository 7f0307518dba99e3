import Model

/// The one document of a text in YAML or JSON, with the line of each value.
package struct YAMLDocument {
    package static let maxBytes: Int = 64 << 20

    package let root: JSON5Value
    /// Nil for YAML, whose offsets are lines already.
    private let lines: LineIndex?

    /// - Parameter bytes: The text in UTF-8.
    package init(_ bytes: [UInt8]) throws(YAMLError) {
        guard bytes.count <= Self.maxBytes else {
            throw YAMLError(line: 1, problem: "starts a text of more than \(Self.maxBytes >> 20) MiB")
        }
        // LibYAML refuses some JSON, such as the escapes of emoji.
        if Self.isJSON(bytes) {
            let index: LineIndex = LineIndex(bytes)
            (root, lines) = (try Self.root(ofJSON: bytes, index), index)
        } else {
            (root, lines) = (try Self.root(ofYAML: bytes), nil)
        }
    }

    /// Whether the text starts with a brace, after white space and a byte order mark.
    package static func isJSON(_ bytes: [UInt8]) -> Bool {
        bytes.first { byte in byte > 0x20 && byte < 0x80 } == UInt8(ascii: "{")
    }

    package func line(at offset: Int) -> Int { lines?.line(at: offset) ?? offset }

    private static func root(ofJSON bytes: [UInt8], _ lines: LineIndex) throws(YAMLError) -> JSON5Value {
        // Each value follows one of these bytes, so their number bounds the memory before any is used.
        let values: Int = bytes.count { byte in
            byte == UInt8(ascii: ",") || byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{")
        }
        guard values <= YAMLParser.maxValues else {
            throw YAMLError(line: 1, problem: "starts a text with more than \(YAMLParser.maxValues) values")
        }
        do throws(JSON5SyntaxError) {
            return try JSON5Parser.parse(bytes, maxBytes: maxBytes)
        } catch {
            throw YAMLError(
                line: lines.line(at: error.offset), problem: "is not valid JSON: \(error.message); \(error.hint)")
        }
    }

    private static func root(ofYAML bytes: [UInt8]) throws(YAMLError) -> JSON5Value {
        let parser: YAMLParser = try YAMLParser(bytes)
        guard let root = try parser.nextDocument() else { throw YAMLError(line: 1, problem: "starts an empty text") }
        while let further = try parser.nextDocument() {
            guard further.content == .null else {
                throw YAMLError(line: further.offset, problem: "starts a second document; give each its own file")
            }
        }
        return root
    }
}

/// Finds the line of an offset without counting from the start of the text.
private struct LineIndex {
    private static let blockBytes: Int = 256

    private let bytes: [UInt8]
    private var firstLines: [Int] = [1]

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        for start in stride(from: 0, to: bytes.count, by: Self.blockBytes) {
            firstLines.append(firstLines[firstLines.count - 1] + lineFeeds(in: start..<start + Self.blockBytes))
        }
    }

    func line(at offset: Int) -> Int {
        let block: Int = offset / Self.blockBytes
        return firstLines[block] + lineFeeds(in: block * Self.blockBytes..<offset)
    }

    private func lineFeeds(in range: Range<Int>) -> Int {
        bytes[range.clamped(to: bytes.indices)].count { byte in byte == UInt8(ascii: "\n") }
    }
}
