import Glibc
import Posix

/// Generates a separate package in which the Raft core, its storage and address spreading contain every mutant, each
/// behind a runtime switch. The switches exist only in that copy, so no build of the project can contain them.
///
/// Usage: `write-mutants PROJECT OUTPUT`.
@main
enum WriteMutants {
    private static let sourceLimit = 1 << 20

    static func main() throws {
        guard CommandLine.arguments.count == 3 else {
            print("usage: write-mutants PROJECT OUTPUT")
            exit(2)
        }
        let (project, output) = (CommandLine.arguments[1], CommandLine.arguments[2])
        for folder in ["Sources/Raft", "Sources/VirtualIP", "Sources/Hunt", "Tests/Simulation"] {
            try makeDirectories(output + "/" + folder)
        }
        for folder in ["Sources/CLinux", "Sources/Posix", "Tests/Simulation/Raft", "Tests/Simulation/Spread"] {
            unlink(output + "/" + folder)
            guard symlink(project + "/" + folder, output + "/" + folder) == 0 else { throw SystemError("symlink") }
        }
        for folder in ["Core", "Coding", "Storage"] {
            try copy(project + "/Sources/Raft/" + folder, to: output + "/Sources/Raft")
        }
        let addresses = project + "/Sources/VirtualIP"
        for folder in ["Model", "Spread"] { try copy(addresses + "/" + folder, to: output + "/Sources/VirtualIP") }
        try copy(
            addresses + "/Alone", to: output + "/Sources/VirtualIP",
            only: [
                "LoneHolder.swift", "LoneHolder+Conditions.swift", "LoneAddressState.swift", "LoneHolderTiming.swift",
            ])
        try copy(addresses + "/Guard", to: output + "/Sources/VirtualIP", only: ["GuardPIDAndVersion.swift"])
        try copy(
            addresses + "/Claim", to: output + "/Sources/VirtualIP",
            only: [
                "VirtualIPController.swift", "VirtualIPProblem.swift", "VirtualIPClaimBackoff.swift",
                "VirtualIPClaimStateMachine.swift",
                "VirtualIPClaimDriver.swift",
                "VirtualIPProvider.swift",
            ])
        for mutant in mutants + spreadMutants + loneMutants where !isCopied(mutant.file, to: output) {
            print("mutant \"\(mutant.name)\": there is no file \(mutant.file); was it renamed?")
            exit(1)
        }
        try write(switches, to: output + "/Sources/Raft/Switches.swift")
        try write(table, to: output + "/Sources/Hunt/Table.swift")
        try write(read(project + "/Tests/Simulation/Mutants/Hunt/Hunt.swift"), to: output + "/Sources/Hunt/Hunt.swift")
        try write(manifest, to: output + "/Package.swift")
    }

    private static func isCopied(_ file: String, to output: String) -> Bool {
        ["Raft", "VirtualIP"].contains { access("\(output)/Sources/\($0)/\(file)", F_OK) == 0 }
    }

    /// Copies the Swift files of a folder, or only `fileNames`, and inserts their mutants.
    private static func copy(_ source: String, to target: String, only fileNames: Set<String>? = nil) throws {
        guard let folder = opendir(source) else { throw SystemError("opendir") }
        defer { closedir(folder) }
        while let entry = readdir(folder) {
            let file = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            guard file.hasSuffix(".swift"), fileNames?.contains(file) != false else { continue }
            var text = try read(source + "/" + file)
            for (number, mutant) in (mutants + spreadMutants + loneMutants).enumerated() where mutant.file == file {
                text = replace(mutant, number, in: text)
            }
            try write(text, to: target + "/" + file)
        }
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
        func rows(_ mutants: [Mutant]) -> String {
            mutants.map { "    (\"\($0.name)\", \"\($0.source)\", \($0.firstSeed)),\n" }.joined()
        }
        let type = "[(name: String, source: String, firstSeed: UInt64)]"
        return "let mutants: \(type) = [\n\(rows(mutants))]\nlet spreadMutants: \(type) = [\n\(rows(spreadMutants))]\n"
            + "let loneMutants: \(type) = [\n\(rows(loneMutants))]\n"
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
                .target(name: "Raft", dependencies: ["Posix", "CLinux"], swiftSettings: settings),
                .target(
                    name: "Simulation", dependencies: ["Raft", "Posix"], path: "Tests/Simulation/Raft",
                    swiftSettings: settings),
                .target(name: "VirtualIP", dependencies: ["Raft", "Posix"], swiftSettings: settings),
                .target(
                    name: "SpreadSimulation", dependencies: ["VirtualIP", "Raft", "Posix"],
                    path: "Tests/Simulation/Spread", swiftSettings: settings),
                .executableTarget(
                    name: "hunt", dependencies: ["Simulation", "SpreadSimulation", "Raft", "Posix"],
                    path: "Sources/Hunt"),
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
