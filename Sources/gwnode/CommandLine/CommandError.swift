/// The error that ends a command, with the exit code and the message to print.
package struct CommandError: Error, Equatable, Sendable {
    package var code: ExitCode
    /// The error message for the user, one element per line.
    package var lines: [String]

    package init(_ code: ExitCode, _ lines: String...) {
        self.code = code
        self.lines = lines
    }

    package init(_ code: ExitCode, lines: [String]) {
        self.code = code
        self.lines = lines
    }
}
