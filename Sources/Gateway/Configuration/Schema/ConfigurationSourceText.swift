/// The name and bytes of a configuration file. Converts byte offsets to the lines and columns that an editor shows.
struct ConfigurationSourceText {
    let file: String
    let bytes: [UInt8]
    /// For a part, the text of the settings that it inherits from the main file. Its offsets start at `inheritedOffset`.
    private let inherited: [UInt8]
    private let lineStarts: [Int]

    static let inheritedOffset = 1 << 30

    init(file: String, bytes: [UInt8], inherited: [UInt8] = []) {
        self.inherited = inherited
        self.file = file
        self.bytes = bytes
        lineStarts =
            [0]
            + bytes.indices.lazy.filter { index in
                bytes[index] == UInt8(ascii: "\n")
                    || bytes[index] == UInt8(ascii: "\r")
                        && (index + 1 == bytes.count || bytes[index + 1] != UInt8(ascii: "\n"))
            }.map { $0 + 1 }
    }

    func bytes(in range: Range<Int>) -> ArraySlice<UInt8> {
        guard range.lowerBound >= Self.inheritedOffset else { return bytes[range] }
        return inherited[(range.lowerBound - Self.inheritedOffset)..<(range.upperBound - Self.inheritedOffset)]
    }

    /// Returns the 1-based number of the line that contains the byte offset.
    func line(at offset: Int) -> Int {
        var (low, high) = (0, lineStarts.count)
        while high - low > 1 {
            let middle = (low + high) / 2
            if lineStarts[middle] <= offset { low = middle } else { high = middle }
        }
        return low + 1
    }

    func problem(at offset: Int, path: String, message: String, hint: String) -> ConfigurationProblem {
        guard offset < Self.inheritedOffset else {
            return problem(at: 0, path: path, message: "\(message) (inherited from the main file)", hint: hint)
        }
        let line = line(at: offset)
        let start = lineStarts[line - 1]
        var before = bytes[start..<min(max(start, offset), bytes.count)]
        if line == 1 && before.starts(with: ConfigurationSourceText.byteOrderMark) { before = before.dropFirst(3) }
        let isASCII = before.allSatisfy { $0 < 0x80 }
        let characters = isASCII ? before.count : String(decoding: before, as: UTF8.self).count
        return ConfigurationProblem(
            file: file, line: line, column: characters + 1, path: path, message: message, hint: hint)
    }

    private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]
}
