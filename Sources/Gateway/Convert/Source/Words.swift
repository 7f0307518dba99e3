import Glibc
import Model

extension UInt8 {
    /// Marks text whose value is unknown. No file can mean this byte itself.
    static let unknown: UInt8 = 0
}

extension String {
    init(word bytes: some Collection<UInt8>) {
        self =
            String(validating: bytes, as: UTF8.self)
            ?? String(decoding: bytes.map { $0 < 0x80 ? $0 : .unknown }, as: UTF8.self)
    }

    var words: [String] { utf8.split { $0 <= 0x20 && $0 != .unknown }.map { String(decoding: $0, as: UTF8.self) } }
    var baseName: String { String(split(separator: "/").last ?? "") }
    var withoutFinalSlash: String { removing(suffix: "/") ?? self }

    /// The standard library's search is too slow for files with many thousands of lines.
    func contains(_ text: String) -> Bool { strstr(self, text) != nil }

    func isOne(of words: String) -> Bool { words.utf8.split(separator: 0x20).contains { $0.elementsEqual(utf8) } }
    func removing(prefix: String) -> String? { hasPrefix(prefix) ? String(dropFirst(prefix.count)) : nil }
    func removing(suffix: String) -> String? { hasSuffix(suffix) ? String(dropLast(suffix.count)) : nil }
}

extension Int {
    init(word: String) throws(Unsupported) {
        guard let number = UInt32(word) else { throw Unsupported("a whole number is missing") }
        self.init(number)
    }

    /// Reads a number of bytes, which may end in k, m or g.
    init(size text: String) throws(Unsupported) {
        let factors: [String: Int] = ["": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30]
        let digits = text.prefix(while: \.isNumber)
        guard let number = Int(digits), let factor = factors[text[digits.endIndex...].lowercased()],
            number <= (1 << 50) / factor
        else { throw Unsupported("this is not a size") }
        self = number * factor
    }
}

extension Array where Element: Hashable {
    /// The elements in their order, without repetitions.
    var distinct: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}

extension Array {
    /// The groups are in the order of their first elements.
    func grouped(by key: (Element) -> some Hashable) -> [[Element]] {
        Dictionary(grouping: indices) { key(self[$0]) }.values.sorted { $0[0] < $1[0] }.map { $0.map { self[$0] } }
    }
}

/// Returns a template that yields the text, whatever braces it has.
func literalTemplate(_ text: some StringProtocol) -> String { String(word: Template.escaping(Array(text.utf8)[...])) }

/// Returns a template, or nil if `placeholder` knows none for the text after a marker. It also gives the variable's length.
func replacingVariables(in text: String, startingWith marker: Character, placeholder: (Substring) -> (String, Int)?)
    -> String?
{
    var (rest, template) = (text[...], "")
    while let start = rest.firstIndex(of: marker) {
        guard let (replacement, length) = placeholder(rest[start...].dropFirst().prefix(80)) else { return nil }
        (template, rest) = (
            template + literalTemplate(rest[..<start]) + replacement, rest[start...].dropFirst(1 + length)
        )
    }
    return template + literalTemplate(rest)
}
