import Glibc
import Posix

/// Generates a separate package whose sources contain every mutant, each behind a runtime switch.
/// The switches exist only in that copy, so no build of the project can contain them.
///
/// Usage: `write-mutants PROJECT OUTPUT`.
@main
enum WriteMutants {
    private static let sourceLimit = 1 << 20
    /// Each mutant with the function of `Hunt` that must find it.
    private static let all = [
        ("raft", mutants), ("spread", spreadMutants), ("lone", loneMutants), ("moves", moveMutants),
        ("stops", stopMutants), ("forwarding", forwardingMutants), ("longLease", longLeaseMutants),
        ("stepDown", stepDownMutants), ("reverts", revertMutants), ("uploads", uploadMutants),
        ("backends", backendMutants),
    ]
    .flatMap { simulation, mutants in mutants.map { (mutant: $0, simulation: $0.scenario ?? simulation) } }

    static func main() throws {
        guard CommandLine.arguments.count == 3 else {
            print("usage: write-mutants PROJECT OUTPUT")
            exit(2)
        }
        let (project, output) = (CommandLine.arguments[1], CommandLine.arguments[2])
        try makeDirectories(output + "/Sources/Hunt")
        for folder in ["Tests", "benchmarks"] { try link(project + "/" + folder, at: output + "/" + folder) }
        let files = try copy(project + "/Sources", to: output + "/Sources")
        for (mutant, _) in all where !files.contains(where: mutant.changes) {
            print("mutant \"\(mutant.name)\": there is no file \(mutant.file); was it renamed?")
            exit(1)
        }
        try write(switches, to: output + "/Sources/Posix/Switches.swift")
        try write(table, to: output + "/Sources/Hunt/Table.swift")
        try write(read(project + "/Tests/Simulation/Mutants/Hunt/Hunt.swift"), to: output + "/Sources/Hunt/Hunt.swift")
        try write(read(project + "/Package.swift") + huntTarget, to: output + "/Package.swift")
    }

    /// Copies the Swift files below a folder, inserts their mutants, and returns their paths. Other files are linked.
    private static func copy(_ source: String, to target: String) throws -> [String] {
        try makeDirectories(target)
        var files: [String] = []
        guard let folder = opendir(source) else { throw SystemError("opendir") }
        defer { closedir(folder) }
        while let entry = readdir(folder) {
            let file = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            guard !file.hasPrefix(".") else { continue }
            let (path, copiedPath) = (source + "/" + file, target + "/" + file)
            if !file.contains(".") {
                files += try copy(path, to: copiedPath)
            } else if file.hasSuffix(".swift") {
                var text = try read(path)
                for (number, (mutant, _)) in all.enumerated() where mutant.changes(path) {
                    // The switches are in the module Posix.
                    text = "import Posix\n" + replace(mutant, number, in: text)
                }
                try write(text, to: copiedPath)
                files.append(path)
            } else {
                try link(path, at: copiedPath)
            }
        }
        return files
    }

    /// Inserts one mutant. Exits unless its original text occurs exactly once, because the mutant then needs updating.
    private static func replace(_ mutant: Mutant, _ number: Int, in text: String) -> String {
        let parts = text.split(separator: mutant.original, omittingEmptySubsequences: false)
        guard parts.count == 2 else {
            print("mutant \"\(mutant.name)\": \(mutant.file) has its original \(parts.count - 1) times, not once")
            exit(1)
        }
        let switched = mutant.mutated.split(separator: "MUTANT", omittingEmptySubsequences: false)
        return parts[0] + switched.joined(separator: "isMutant(\(number))") + parts[1]
    }

    private static var switches: String {
        """
        public nonisolated(unsafe) var activeMutant = -1

        public func isMutant(_ number: Int) -> Bool { activeMutant == number }

        """
    }

    private static var table: String {
        let rows = all.map { "    (\"\($0.name)\", \"\($0.source)\", \($0.firstSeed), Hunt.\($1)),\n" }.joined()
        let type = "[(name: String, source: String, firstSeed: UInt64, violation: @Sendable (UInt64) -> String?)]"
        return "let mutants: \(type) = [\n\(rows)]\n"
    }

    private static var huntTarget: String {
        """

        package.targets.append(
            .executableTarget(name: "hunt", dependencies: simulations + ["Posix", "Raft"], path: "Sources/Hunt"))

        """
    }

    private static func link(_ path: String, at linkPath: String) throws {
        unlink(linkPath)
        guard symlink(path, linkPath) == 0 else { throw SystemError("symlink") }
    }

    private static func read(_ path: String) throws -> String {
        String(decoding: try readFile(path, limit: sourceLimit), as: UTF8.self)
    }

    private static func write(_ text: String, to path: String) throws {
        try replaceFile(path, with: Array(text.utf8))
    }
}
