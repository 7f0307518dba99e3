import HTTP

/// The result of parsing an HTTP/1 status line, for callers that only need the status code (RFC 9112 section 4).
package enum StatusLine: Equatable, Sendable {
    /// The maximum number of bytes to buffer while skipping an interim (1xx) response.
    private static let maxInterimBytes = 64 << 10

    case status(Int)
    case incomplete
    case invalid

    /// Parses the status line of the final response, removing any interim responses before it from `bytes` (RFC 9110
    /// section 15.2).
    package static func final(in bytes: inout [UInt8]) -> StatusLine {
        while true {
            let line = StatusLine(beginningOf: bytes)
            guard case .status(let code) = line, code < 200, code != 101 else { return line }
            guard let end = headEnd(in: bytes) else { return bytes.count > maxInterimBytes ? .invalid : .incomplete }
            bytes.removeFirst(end)
        }
    }

    package init(beginningOf bytes: [UInt8]) {
        let version = Array("HTTP/1.".utf8)
        let head = bytes.prefix(version.count)
        guard head.elementsEqual(version.prefix(head.count)) else {
            self = .invalid
            return
        }
        guard bytes.count >= 13 else {
            self = .incomplete
            return
        }
        let isDigit = { (index: Int) in UInt8(ascii: "0")...UInt8(ascii: "9") ~= bytes[index] }
        let code = bytes[9...11].reduce(0) { $0 * 10 + Int($1) - 48 }
        let isTerminated = bytes[12].isWhitespace || bytes[12] == .carriageReturn || bytes[12] == .lineFeed
        let isValid = isDigit(7) && bytes[8] == .space && (9...11).allSatisfy(isDigit) && isTerminated
        self = isValid && code >= 100 ? .status(code) : .invalid
    }

    /// Returns the offset just past the first empty line, or nil if there is none.
    private static func headEnd(in bytes: [UInt8]) -> Int? {
        var lineStart = 0
        for (index, byte) in bytes.enumerated() where byte == .lineFeed {
            if index == lineStart || index == lineStart + 1 && bytes[lineStart] == .carriageReturn { return index + 1 }
            lineStart = index + 1
        }
        return nil
    }
}
