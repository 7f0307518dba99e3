import Glibc

/// Writes the output of commands to standard output and standard error.
package enum Terminal {
    package enum Style: Sendable {
        case plain
        case heading
        case good
        case bad
        case faint

        package func applied(to text: String) -> String {
            switch self {
            case .plain: text
            case .heading: "\u{1b}[1m\(text)\u{1b}[0m"
            case .good: "\u{1b}[32m\(text)\u{1b}[0m"
            case .bad: "\u{1b}[31m\(text)\u{1b}[0m"
            case .faint: "\u{1b}[2m\(text)\u{1b}[0m"
            }
        }
    }

    /// Whether standard output is a terminal.
    package static var isPerson: Bool { isatty(STDOUT_FILENO) == 1 }

    /// Whether to use colors: only on a terminal, and only if NO_COLOR is unset or empty (no-color.org).
    package static var isColoured: Bool {
        let refusal = getenv("NO_COLOR").map { String(cString: $0) } ?? ""
        return isPerson && refusal.isEmpty
    }

    /// The escape sequence that moves the cursor to the top left and erases everything below it, so that a refreshed
    /// table does not flicker.
    package static let startOver = "\u{1b}[H\u{1b}[J"

    /// The escape sequence that switches to the alternate screen and hides the cursor.
    package static let enterScreen = "\u{1b}[?1049h\u{1b}[?25l"
    package static let leaveScreen = "\u{1b}[?25h\u{1b}[?1049l"

    /// The size of the terminal on standard output, or nil if there is no terminal or its size is unknown.
    package static var size: (rows: Int, columns: Int)? {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_row > 0, size.ws_col > 0 else { return nil }
        return (Int(size.ws_row), Int(size.ws_col))
    }

    package static func write(_ text: String) { put(Array(text.utf8), STDOUT_FILENO) }

    /// Writes raw bytes to standard output, for output that programs read.
    package static func write(bytes: [UInt8]) { put(bytes, STDOUT_FILENO) }

    /// Writes a one-line error message to standard error, prefixed with the program name.
    package static func complain(_ message: String) { put(Array("gwnode: \(message)\n".utf8), STDERR_FILENO) }

    package static func note(_ line: String) { put(Array("\(line)\n".utf8), STDERR_FILENO) }

    /// Writes a prompt to standard error, without a trailing newline.
    package static func ask(_ question: String) { put(Array(question.utf8), STDERR_FILENO) }

    private static func put(_ bytes: [UInt8], _ descriptor: Int32) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress!, $0.count) }
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { return }
            rest = rest.dropFirst(count)
        }
    }
}
