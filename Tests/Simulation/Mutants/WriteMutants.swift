import Glibc
import Posix

/// Generates a separate package in which the modules `Raft` and `VirtualIP` contain every mutant, each
/// behind a runtime switch. The switches exist only in that copy, so no build of the project can contain them.
///
/// Usage: `write-mutants PROJECT OUTPUT`.
@main
enum WriteMutants {
    private static let sourceLimit = 1 << 20
    /// Each mutant with the function of `Hunt` that must find it.
    private static let all = [
        ("raft", mutants), ("spread", spreadMutants), ("lone", loneMutants), ("moves", moveMutants),
        ("forwarding", forwardingMutants), ("longLease", longLeaseMutants),
    ]
    .flatMap { simulation, mutants in mutants.map { (mutant: $0, simulation: $0.scenario ?? simulation) } }

    static func main() throws {
        guard CommandLine.arguments.count == 3 else {
            print("usage: write-mutants PROJECT OUTPUT")
            exit(2)
        }
        let (project, output) = (CommandLine.arguments[1], CommandLine.arguments[2])
        for folder in ["Sources/Hunt", "Tests/Simulation"] { try makeDirectories(output + "/" + folder) }
        for folder in [
            "Sources/CLinux", "Sources/COpenSSL", "Sources/Posix", "Sources/TLS", "Tests/Simulation/Raft",
            "Tests/Simulation/Failover",
        ] {
            unlink(output + "/" + folder)
            guard symlink(project + "/" + folder, output + "/" + folder) == 0 else { throw SystemError("symlink") }
        }
        let files = try ["Sources/Raft", "Sources/VirtualIP"].flatMap {
            try copy(project + "/" + $0, to: output + "/" + $0)
        }
        for (mutant, _) in all where !files.contains(mutant.file) {
            print("mutant \"\(mutant.name)\": there is no file \(mutant.file); was it renamed?")
            exit(1)
        }
        try write(switches, to: output + "/Sources/Raft/Switches.swift")
        try write(table, to: output + "/Sources/Hunt/Table.swift")
        try write(read(project + "/Tests/Simulation/Mutants/Hunt/Hunt.swift"), to: output + "/Sources/Hunt/Hunt.swift")
        try write(manifest, to: output + "/Package.swift")
    }

    /// Copies the Swift files below a folder, inserts their mutants, and returns their names.
    private static func copy(_ source: String, to target: String) throws -> [String] {
        try makeDirectories(target)
        var files: [String] = []
        guard let folder = opendir(source) else { throw SystemError("opendir") }
        defer { closedir(folder) }
        while let entry = readdir(folder) {
            let file = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !file.contains(".") { files += try copy(source + "/" + file, to: target + "/" + file) }
            guard file.hasSuffix(".swift") else { continue }
            var text = try read(source + "/" + file)
            for (number, (mutant, _)) in all.enumerated() where mutant.file == file {
                // The switches are in the module Raft.
                text = (source.contains("Sources/VirtualIP") ? "import Raft\n" : "") + replace(mutant, number, in: text)
            }
            try write(text, to: target + "/" + file)
            files.append(file)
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
        package nonisolated(unsafe) var activeMutant = -1

        package func isMutant(_ number: Int) -> Bool { activeMutant == number }

        """
    }

    private static var table: String {
        let rows = all.map { "    (\"\($0.name)\", \"\($0.source)\", \($0.firstSeed), Hunt.\($1)),\n" }.joined()
        let type = "[(name: String, source: String, firstSeed: UInt64, violation: @Sendable (UInt64) -> String?)]"
        return "let mutants: \(type) = [\n\(rows)]\n"
    }

    private static var manifest: String {
        """
        // swift-tools-version: 6.2
        import PackageDescription

        let settings: [SwiftSetting] = [
            .swiftLanguageMode(.v6), .enableUpcomingFeature("ExistentialAny"),
            .enableUpcomingFeature("MemberImportVisibility"),
        ]

        let package = Package(
            name: "mutants",
            targets: [
                .target(name: "CLinux"),
                .target(name: "Posix", dependencies: ["CLinux"], swiftSettings: settings),
                .systemLibrary(name: "COpenSSL", pkgConfig: "openssl"),
                .target(name: "TLS", dependencies: ["COpenSSL", "Posix"], swiftSettings: settings),
                .target(name: "Raft", dependencies: ["TLS", "Posix", "CLinux"], swiftSettings: settings),
                .target(
                    name: "VirtualIPModel", dependencies: ["Raft"], path: "Sources/VirtualIP/Model",
                    swiftSettings: settings),
                .target(
                    name: "VirtualIPConnections", dependencies: ["VirtualIPModel"],
                    path: "Sources/VirtualIP/Connections", swiftSettings: settings),
                .target(
                    name: "VirtualIP", dependencies: ["VirtualIPConnections", "Raft"], exclude: ["Connections", "Model"],
                    swiftSettings: settings),
                .target(
                    name: "Simulation", dependencies: ["Raft"], path: "Tests/Simulation/Raft", swiftSettings: settings),
                .target(
                    name: "FailoverSimulation", dependencies: ["Simulation", "VirtualIP"],
                    path: "Tests/Simulation/Failover", swiftSettings: settings),
                .executableTarget(name: "hunt", dependencies: ["FailoverSimulation"], path: "Sources/Hunt"),
            ]
        )

        """
    }

    private static func read(_ path: String) throws -> String {
        String(decoding: try readFile(path, limit: sourceLimit), as: UTF8.self)
    }

    private static func write(_ text: String, to path: String) throws {
        try replaceFile(path, with: Array(text.utf8))
    }
}
