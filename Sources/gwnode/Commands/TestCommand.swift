import Admin
import Configuration
import Model
import Node
import Posix
import Proxy

struct TestCommand: Command {
    static let syntax: CommandSyntax = CommandSyntax(
        name: "test", section: .configure, operands: "FILE...", operandCount: 1...2000,
        options: [
            .list("--file", "FILE", "A gateway file or part, even if it comes from a pipe. Repeatable."),
            .value("--part", "NAME", "Test the file without listeners as this part. The main file is then optional."),
            .value("--junit", "FILE", "Also write the results to this file as JUnit XML."),
        ],
        summary: "Checks what gateway files do with the requests of test cases.",
        details: """
            Name the main file, its parts and the files of cases, in any order. It needs no cluster, backends, \
            certificates or secrets. Prints each case that fails with its explanation, and then exits with 1. The format \
            of cases is in docs/operate/route-tests.md.
            """,
        examples: [
            ("gwnode test gateway.json5 tests.json5", "Check the cases of one file"),
            (
                "gwnode test gateway.json5 teams/*.json5 tests/*.json5 --junit report.xml",
                "Include parts, and report to CI"
            ),
            ("gwnode test --part shop shop.json5 tests.json5", "Check a team's part without the main file"),
        ])

    /// No certificate is read, so the files need not exist.
    private static let assumedListeners: String = """
        { name: "web", port: 80 },
        { name: "https", port: 443, tls: { certificates: [{ certificate: "/assumed.crt", key: "/assumed.key" }] } }
        """
    private static let assumptions: String =
        "tested without the main file, assuming that ports 80 and 443 serve the part without a redirect, and that no "
        + "routeDefaults, grant, required policy, trusted proxy or other file's route applies"

    private let paths: [String]
    /// The files that `--file` names.
    private let gatewayPaths: [String]
    private let part: String?
    private let reportPath: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (paths, gatewayPaths) = (arguments.operands, arguments.list("--file"))
        (part, reportPath) = (try arguments.part(), arguments.value("--junit"))
        if reportPath == CommandLineFileIO.standardStream {
            throw UsageError("--junit needs a file, because the failures go to standard output")
        }
    }

    func run() throws(CommandError) {
        let (otherPaths, caseFiles): ([String], [(name: String, cases: [RouteTestCase])]) = try readOperands()
        let (files, lacksMainFile): ([ConfigurationFile], Bool) = try readConfiguration(gatewayPaths + otherPaths)
        guard !caseFiles.isEmpty else {
            throw CommandError(.failure, "none of these files has cases; add one such as tests.json5")
        }
        if lacksMainFile { Terminal.writeNotice(Self.assumptions) }
        let runner: RouteTestRunner = RouteTestRunner(
            try ValidateCommand.proposal(of: files).assembled.merged, lacksMainFile: lacksMainFile)
        let report: RouteTestReport = RouteTestReport(
            files: caseFiles.map { RouteTestReport.File(name: $0.name, results: $0.cases.map(runner.run)) })
        Terminal.write(report.failuresText)
        if let reportPath { try CommandLineFileIO.write(Array(report.junitXML.utf8), to: reportPath, mode: 0o644) }
        guard report.failureCount == 0 else { throw CommandError(.failure, report.summary) }
        Terminal.write(report.summary + "\n")
    }

    private func readConfiguration(_ paths: [String]) throws(CommandError) -> ([ConfigurationFile], lacksMainFile: Bool)
    {
        guard let part else { return (try ConfigurationFileArguments(paths: paths).readWithoutCluster(), false) }
        let files: PartFiles = try PartFiles(paths.map(ExpandedFile.init(reading:)), part: part)
        return (try files.named(assumingListeners: Self.assumedListeners), files.lacksMainFile)
    }

    /// Reads the files of cases, and returns the paths of the others.
    private func readOperands() throws(CommandError) -> ([String], [(name: String, cases: [RouteTestCase])]) {
        var otherPaths: [String] = []
        var caseFiles: [(name: String, cases: [RouteTestCase])] = []
        var problems: [String] = []
        for path in paths {
            let name: String = CommandLineFileIO.displayName(of: path)
            let bytes: [UInt8] = WideTextEncoding.convertedToUTF8(try CommandLineFileIO.read(path))
            if Self.isGatewayFile(bytes, at: path) {
                otherPaths.append(path)
                continue
            }
            do throws(ConfigurationProblems) {
                caseFiles.append((name, try RouteTestCase.read(bytes, file: name)))
            } catch {
                problems += error.problems.map(\.description)
            }
        }
        guard problems.isEmpty else { throw CommandError(.failure, lines: problems) }
        return (otherPaths, caseFiles)
    }

    /// A file that is not clearly a gateway file is read as cases, so that an empty or misspelt one is an error.
    private static func isGatewayFile(_ bytes: [UInt8], at path: String) -> Bool {
        // A gateway file may be valid JSON5 only once its references are replaced.
        let root: JSON5Value? =
            (try? JSON5Parser.parse(bytes))
            ?? (try? JSON5Parser.parse(CommandLineFileIO.expandReferences(in: bytes, of: path)))
        guard let root, root.member("cases") == nil else { return false }
        return ["listeners", "routes", "upstreams"].contains { root.member($0) != nil }
    }
}
