import Posix

/// The command of a check or a hook.
struct KeepalivedCommand {
    private let line: Directive
    private let program: String
    private let arguments: [String]

    private static let processTools = "killall pkill pgrep pidof systemctl service"
    private static let toolsWithoutPasswords = "\(processTools) test [ ping ping6 nc ip"
    private static let harmlessWords = """
        master backup primary fault stop start restart reload status -s -f -k -q -sf -fs -sk -sfk -fsk -fss -o -m \
        --silent --fail --insecure --max-time --spider
        """

    init(_ words: [String], at line: Directive) {
        self.line = line
        program = words.first ?? ""
        arguments = Array(words.dropFirst())
    }

    /// Whether all that it does is to look for a process or to control a service.
    var onlyConcernsProcess: Bool { program.baseName.isOne(of: Self.processTools) && !usesShell }

    /// Only arguments that cannot be passwords are copied.
    var isCopied: Bool {
        if usesShell { return false }
        if program.baseName.isOne(of: Self.toolsWithoutPasswords) { return true }
        // One number is a port or a timeout.
        return arguments.allSatisfy(Self.isHarmless) && arguments.count { UInt16($0) != nil } <= 1
    }

    func mentions(anyOf names: [String]) -> Bool {
        ([program] + arguments).contains { word in names.contains(where: word.baseName.lowercased().contains) }
    }

    /// Returns the command for a shell script, and reports what it needs in order to work in the service.
    func text(in setup: inout Setup) -> String {
        line.used()
        if let search = processSearch {
            setup.sandbox.showProcesses()
            return search.map(shellQuoted).joined(separator: " ")
        }
        for word in [program] + arguments { setup.sandbox.show(word) }
        line.report(
            "it runs as the user gwnode, without root's rights and without seeing other users' processes; see "
                + "docs/operate/service.md")
        if ([program] + arguments).contains(where: { $0.hasPrefix("/root/") || $0.hasPrefix("/home/") }) {
            line.report(
                "it fails if the home directory is closed to other users, as /root is; move its files, for example to "
                    + "/usr/local/bin, and change the path in the commands")
        }
        if isCopied { return ([program] + arguments).map(shellQuoted).joined(separator: " ") }
        line.report("it may hold a password, so it is not copied; complete the script that the commands write")
        return "COMMAND_FROM_LINE_\(line.line.number)"
    }

    /// The service may not send signals to other users' processes, not even the signal 0.
    private var processSearch: [String]? {
        guard !usesShell else { return nil }
        switch program.baseName {
        case "pgrep", "pidof": return [program] + arguments
        case "pkill" where arguments.first == "-0": return ["pgrep"] + arguments.dropFirst()
        case "killall" where arguments.count == 2 && arguments[0] == "-0": return Self.search(for: arguments[1])
        default: return nil
        }
    }

    /// The kernel keeps only 15 bytes of a process's name.
    static func search(for process: String) -> [String] { ["pgrep", "-x", String(process.baseName.prefix(15))] }

    private var usesShell: Bool {
        program.contains("=") || ([program] + arguments).joined().contains(where: "|&;<>$`'\"".contains)
    }

    private static func isHarmless(_ word: String) -> Bool {
        if word.lowercased().isOne(of: harmlessWords) || IPAddress(word) != nil || UInt16(word) != nil { return true }
        let location = word.removing(prefix: "http://") ?? word.removing(prefix: "https://") ?? word
        let isLocal = ["/dev/", "/etc/", "/usr/", "/opt/", "localhost", "127.0.0.1"].contains(where: location.hasPrefix)
        return isLocal && !location.contains(where: "@?".contains)
    }
}
