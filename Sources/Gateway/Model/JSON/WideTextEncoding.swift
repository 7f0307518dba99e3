/// UTF-16 or UTF-32, in which Notepad and PowerShell can save a file.
package struct WideTextEncoding {
    private let unitBytes: Int
    private let isBigEndian: Bool

    /// Detects the encoding from a byte order mark, or from the zero bytes of an ASCII character at the start.
    package init?(of bytes: [UInt8]) {
        for (unitBytes, isBigEndian) in [(4, false), (4, true), (2, false), (2, true)] where bytes.count >= unitBytes {
            let first = Self.unit(bytes[..<unitBytes], isBigEndian: isBigEndian)
            guard first == 0xfeff || 1..<0x80 ~= first else { continue }
            self.unitBytes = unitBytes
            self.isBigEndian = isBigEndian
            return
        }
        return nil
    }

    package var name: String { "UTF-\(unitBytes * 8)" }

    /// Converts UTF-16 or UTF-32 to UTF-8 without a byte order mark. Other bytes and malformed text are returned
    /// unchanged.
    package static func convertedToUTF8(_ bytes: [UInt8]) -> [UInt8] {
        guard let encoding = WideTextEncoding(of: bytes), bytes.count.isMultiple(of: encoding.unitBytes) else {
            return bytes
        }
        let units = stride(from: 0, to: bytes.count, by: encoding.unitBytes).map {
            unit(bytes[$0..<$0 + encoding.unitBytes], isBigEndian: encoding.isBigEndian)
        }.drop { $0 == 0xfeff }
        let text =
            encoding.unitBytes == 4
            ? String(validating: units, as: UTF32.self) : String(validating: units.map { UInt16($0) }, as: UTF16.self)
        return text.map { Array($0.utf8) } ?? bytes
    }

    private static func unit(_ bytes: ArraySlice<UInt8>, isBigEndian: Bool) -> UInt32 {
        isBigEndian ? bytes.reduce(0) { $0 << 8 | UInt32($1) } : bytes.reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }
}
