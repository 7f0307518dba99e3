import Glibc
import Node

/// Reads a password from the terminal without echo, or from standard input if that is not a terminal.
enum PasswordPrompt {
    static func read(_ prompt: String) throws(CommandError) -> String {
        guard isatty(STDIN_FILENO) == 1 else {
            guard let line = readLine(), !line.isEmpty else {
                throw CommandError(.failure, "standard input is empty; pipe the password in, or use a terminal")
            }
            return line
        }
        let secret = readWithoutEcho(prompt)
        guard readWithoutEcho("Repeat the password: ") == secret else {
            throw CommandError(.failure, "the passwords do not match; nothing was changed")
        }
        return secret
    }

    static func readWithoutEcho(_ prompt: String) -> String {
        var settings = termios()
        tcgetattr(STDIN_FILENO, &settings)
        var hidden = settings
        hidden.c_lflag &= ~tcflag_t(ECHO)
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden)
        defer {
            tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
            Terminal.writePrompt("\n")
        }
        Terminal.writePrompt(prompt)
        return readLine() ?? ""
    }
}
