import Admin
import Posix

/// The error that ends a command, with the exit code and the message to print.
package struct CommandError: Error, Equatable, Sendable {
    package var code: ExitCode
    /// The error message for the user, one element per line.
    package var lines: [String]
    /// Why a node has rejected the request, if that is a cause on which commands act.
    package var rejection: RejectionCause?

    package init(_ code: ExitCode, _ lines: String...) {
        self.code = code
        self.lines = lines
    }

    package init(_ code: ExitCode, lines: [String], rejection: RejectionCause? = nil) {
        self.code = code
        self.lines = lines
        self.rejection = rejection
    }
}

extension CommandError {
    package static func wrap<Value, Failure: Error>(_ body: () throws(Failure) -> Value) throws(CommandError) -> Value {
        do throws(Failure) { return try body() } catch {
            if let error = error as? CommandError { throw error }
            throw CommandError(.failure, (error as? SystemError).map { "\($0); \($0.hint)" } ?? "\(error)")
        }
    }
}
