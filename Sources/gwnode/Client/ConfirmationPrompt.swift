import Glibc
import Node
import Posix

/// Asks the operator for confirmation before a command disrupts service to clients.
enum ConfirmationPrompt {
    /// Prompts for confirmation unless `consequences` is empty, and throws if the operator declines. Each consequence
    /// is a sentence without its final period. Without a terminal, only a warning is printed, so that scripts keep
    /// working.
    static func require(for action: String, _ consequences: [String], isConfirmed: Bool) throws(CommandError) {
        guard !consequences.isEmpty, !isConfirmed else { return }
        let text = printable(consequences.joined(separator: "; "))
        guard isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1 else {
            return Terminal.writeNotice("warning: \(text)")
        }
        Terminal.writePrompt("\(text).\n\(printable(action))? [y/N] ")
        guard let input = readLine()?.lowercased(), input == "y" || input == "yes" else {
            throw CommandError(.failure, "canceled; nothing was changed")
        }
    }
}
