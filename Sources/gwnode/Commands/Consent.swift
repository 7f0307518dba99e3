import Glibc
import Posix

/// Asks before a command takes away what clients need.
enum Consent {
    /// `consequences` say what follows, each in a sentence without its end; none: nothing is asked. Where nobody can
    /// answer, a warning is all: scripts go on working.
    static func obtain(for deed: String, _ consequences: [String], isConfirmed: Bool) throws(CommandFailure) {
        guard !consequences.isEmpty, !isConfirmed else { return }
        let text = printable(consequences.joined(separator: "; "))
        guard isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1 else {
            return Terminal.note("warning: \(text)")
        }
        Terminal.ask("\(text).\n\(printable(deed))? [y/N] ")
        guard let answer = readLine()?.lowercased(), answer == "y" || answer == "yes" else {
            throw CommandFailure(.failure, "canceled; nothing was changed")
        }
    }
}
