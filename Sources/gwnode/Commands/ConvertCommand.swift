import Configuration
import Convert
import Model
import Node
import Posix
import Proxy

struct ConvertCommand: Command {
    static let syntax = CommandSyntax(
        name: "convert", section: .configure, operands: "FILE...", operandCount: 1...1000,
        options: [
            .value("--format", "json5|json", "With json, print the outcome of every directive too. Default: json5.")
        ] + OpenAPIOptions.syntax,
        summary: "Converts files of HAProxy, nginx, keepalived or OpenAPI.",
        details: """
            Prints one gateway file. Notes and the next commands go to standard error. FILE may be - for standard input, as for the output of `nginx -T`. \
            It needs no cluster, runs nothing from the files, and copies no password.

            Exits with 1 if a directive that affects routing or access is not converted. The gateway file then has the key \
            `unconverted` in that place, and is invalid until you have decided and removed it. See docs/start/convert.md.

            An OpenAPI 3.0 or 3.1 document, in JSON or YAML, becomes a part with a route for each operation. If the gateway \
            cannot check an operation's security, its route responds with 403, and the exit code is 1. See docs/start/openapi.md.
            """,
        examples: [
            ("gwnode convert haproxy.cfg keepalived.conf > gateway.json5", "Convert a pair of load balancers"),
            ("gwnode convert /etc/nginx/nginx.conf > gateway.json5", "Convert nginx's file with its includes"),
            ("gwnode convert openapi.yaml --upstream 10.0.0.5:8080 > shop.json5", "Make a part for an API"),
        ])

    private enum Format: String, CaseIterable { case json5, json }

    /// The words for what is converted, and for the result.
    private struct Wording {
        static let proxy: Wording = Wording(
            item: "directive", output: "gateway file", fileName: "gateway.json5", maxPlaces: .max,
            advice: "look for `unconverted` in the gateway file")
        static let openAPI: Wording = Wording(
            item: "operation", output: "part", fileName: "part.json5", maxPlaces: 4,
            advice: "until then, the part responds with 403 there")

        let item: String
        let output: String
        let fileName: String
        /// The number of places that are listed with a note. One note can apply to thousands of operations.
        let maxPlaces: Int
        let advice: String
    }

    private struct Document: Encodable {
        struct Entry: Encodable {
            let file: String
            let line: Int
            /// Absent within a block that is not converted, whose lines can start with a password.
            let directive: String?
            let outcome: String
            let notes: [String]
        }

        let complete: Bool
        let gatewayFile: String
        let commands: [String]
        let nodeFileKeys: [String]
        let mainFileKeys: [String]
        let serviceDropIn: [String]
        let reminders: [String]
        let warnings: [String]
        let directives: [Entry]
    }

    private let paths: [String]
    private let format: Format
    /// Nil if no option for OpenAPI is given.
    private let openAPI: OpenAPIOptions?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (paths, format) = (arguments.operands, try arguments.choice("--format") ?? .json5)
        openAPI = try OpenAPIOptions(arguments)
    }

    func run() throws(CommandError) {
        let (conversion, wording): (Conversion, Wording) = try convert()
        switch format {
        case .json5:
            Terminal.write(conversion.gatewayFile)
            Terminal.writeNotice(Self.notes(on: conversion, wording).joined(separator: "\n"))
        case .json: OutputFormat.json.write(Self.document(for: conversion), or: "")
        }
        let open = conversion.directives.count { $0.outcome == .unconverted }
        if open > 0 {
            throw CommandError(
                .failure,
                "\(counted(open, "\(wording.item) needs", plural: "\(wording.item)s need")) your decision; \(wording.advice)"
            )
        }
    }

    private func convert() throws(CommandError) -> (Conversion, Wording) {
        var files: [SourceFile] = []
        for path in paths {
            let limit: Int = paths.count == 1 ? Conversion.maxOpenAPIBytes : SourceReader.maxBytes
            let bytes: [UInt8] = try CommandLineFileIO.read(path, limit: limit)
            let name: String = CommandLineFileIO.displayName(of: path)
            if openAPI != nil || path.hasSuffix(".json") || Conversion.isOpenAPI(bytes) {
                return (try convert(openAPI: bytes, name), .openAPI)
            }
            guard bytes.count <= SourceReader.maxBytes else {
                throw CommandError(.failure, "\(name) exceeds \(SourceReader.maxBytes >> 20) MiB; convert it in parts")
            }
            files.append(SourceFile(path: name, bytes: bytes))
        }
        let conversion = try CommandError.wrap { () throws(SourceError) in try Conversion(files, access: FileAccess()) }
        return (conversion, .proxy)
    }

    private func convert(openAPI bytes: [UInt8], _ name: String) throws(CommandError) -> Conversion {
        guard paths.count == 1 else {
            throw CommandError(
                .failure, "an OpenAPI document becomes a part of its own; convert it without other files")
        }
        return try CommandError.wrap { () throws(SourceError) in
            try Conversion(openAPI: bytes, path: name, options: openAPI ?? OpenAPIOptions())
        }
    }

    private static func document(for conversion: Conversion) -> Document {
        let entries = conversion.directives.map {
            Document.Entry(
                file: $0.line.file, line: $0.line.number, directive: $0.followsItsBlock ? nil : $0.name,
                outcome: "\($0.outcome ?? .unconverted)",
                notes: $0.notes)
        }
        return Document(
            complete: conversion.isComplete, gatewayFile: conversion.gatewayFile, commands: conversion.commands,
            nodeFileKeys: conversion.nodeFileKeys, mainFileKeys: conversion.mainFileKeys,
            serviceDropIn: conversion.serviceDropIn,
            reminders: conversion.reminders,
            warnings: warnings(about: conversion), directives: entries)
    }

    /// Returns the warnings of `gwnode validate` that do not depend on this machine's files.
    private static func warnings(about conversion: Conversion) -> [String] {
        guard let gateway = conversion.loaded?.value else { return [] }
        return conversion.warnings + gateway.unreachableRouteWarnings + gateway.strippedRateLimitHeaderWarnings
            + gateway.evadedAccessRules.map { rule in "\(rule.message); \(rule.hint)" }
    }

    /// The most important notes come last, where they stay on the screen.
    private static func notes(on conversion: Conversion, _ wording: Wording) -> [String] {
        func section(_ heading: String, _ lines: [String]) -> [String] {
            lines.isEmpty ? [] : [heading] + lines.map { "  \($0)" } + [""]
        }
        func lines(for outcome: Directive.Outcome) -> [String] {
            let pairs = conversion.directives.filter { $0.outcome == outcome && !$0.followsItsBlock }.flatMap {
                directive in directive.notes.map { ($0, directive) }
            }
            let groups = Dictionary(grouping: pairs.indices) { pairs[$0].0 }.sorted { $0.value[0] < $1.value[0] }
            return groups.map { note, indexes in
                var (seen, file): (Set<String>, String?) = ([], nil)
                let directives = indexes.prefix(wording.maxPlaces).map { pairs[$0].1 }
                let names = directives.map { printable($0.name) }.filter { seen.insert($0).inserted }.joined(
                    separator: ", ")
                let places = directives.filter { seen.insert("\($0.line)").inserted }.map { directive in
                    defer { file = directive.line.file }
                    return file == directive.line.file ? "\(directive.line.number)" : "\(directive.line)"
                }
                let more: String =
                    indexes.count > directives.count ? " and \(indexes.count - directives.count) more" : ""
                return outcome == .dropped
                    ? "\(names): \(note)" : "\(places.joined(separator: ", ")): \(names)\(more): \(note)"
            }
        }
        let counts = Directive.Outcome.allCases.map { outcome in
            "\(conversion.directives.count { $0.outcome == outcome }) \(outcome)"
        }
        let sections = [
            section("Dropped as needless:", lines(for: .dropped)),
            section("Check these differences:", lines(for: .reported)),
            section("Warnings about the \(wording.output):", warnings(about: conversion)),
            section("Add to the main file, and fill in the words in capitals:", conversion.mainFileKeys),
            section("Add to each node file:", conversion.nodeFileKeys),
            section("Add with `systemctl edit gwnode` on each node, and restart:", conversion.serviceDropIn),
            section("Keep in mind:", conversion.reminders),
            section("Next, with the output in \(wording.fileName):", conversion.commands),
            section("Not converted:", lines(for: .unconverted)),
        ]
        let summary = "\(counted(conversion.directives.count, wording.item)): \(counts.joined(separator: ", "))"
        return sections.flatMap(\.self) + [summary]
    }
}
