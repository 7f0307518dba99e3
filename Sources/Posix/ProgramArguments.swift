import CLinux

/// Returns the command-line arguments without the program name.
///
/// `CommandLine.arguments` is not used because it looks for them in front of `environ`, and finds none if a preloaded
/// library has called `setenv`.
public func programArguments() -> [String] {
    var arguments: [String] = []
    while let argument = clinux_arguments()[arguments.count] { arguments.append(String(cString: argument)) }
    return Array(arguments.dropFirst())
}
