import Node

/// A command of the command line. It takes effect once it is in `CommandList`.
package protocol Command: Sendable {
    static var syntax: CommandSyntax { get }

    /// Checks the arguments, without reading a file or contacting a node. They already conform to `syntax`.
    init(_ arguments: ParsedArguments) throws(UsageError)

    /// Runs the command. The process exits with the error's code, or else with 0.
    func run() throws(CommandError)
}
