import Configuration
import HTTP
import Model
import Posix
import YAML

extension Conversion {
    package static let maxOpenAPIBytes: Int = YAMLDocument.maxBytes

    /// Whether a text has the field that states the version of OpenAPI or Swagger. No file of a proxy has it.
    package static func isOpenAPI(_ bytes: [UInt8]) -> Bool {
        let utf8: [UInt8] = WideTextEncoding.convertedToUTF8(bytes)
        let text: String = "\n" + String(decoding: utf8, as: UTF8.self)
        let starts: [String] = YAMLDocument.isJSON(utf8) ? [""] : ["\n", "\r", "\u{feff}"]
        let keys: [String] = ["openapi", "swagger"].flatMap { key in ["\(key):", "\(key) :", "\"\(key)\"", "'\(key)'"] }
        return starts.contains { start in keys.contains { key in text.contains(start + key) } }
    }

    /// Converts an OpenAPI document to a part. Each operation is a directive, and the route of an unconverted one refuses.
    package init(openAPI bytes: [UInt8], path: String, options: OpenAPIOptions) throws(SourceError) {
        let reader: OpenAPIReader = try OpenAPIReader(WideTextEncoding.convertedToUTF8(bytes), file: path)
        let document: OpenAPIDocument = try OpenAPIDocument(reader, options)
        let main: OpenAPIMainFile = OpenAPIMainFile(document, options)
        let additions: [String] = main.additions
        let heading: [String] =
            ["The part \(document.name), converted from \(path.baseName)."]
            + (additions.isEmpty ? [] : ["The main file needs:"] + additions.map { line in "  " + line })
        let part: OpenAPIPart = try OpenAPIPart(document, heading: heading, upstream: main.upstream, options)

        gatewayFile = part.text
        directives = document.operations.map(\.source)
        loaded = try Self.validate(part, named: document.name, beside: main, path: path)
        mainFileKeys = additions
        commands = Self.commands(for: document)
        reminders = Self.reminders(on: document, options)
        nodeFileKeys = []
        serviceDropIn = []
    }

    /// The gateway's own validation knows all ranges and limits, so the converter does not repeat them.
    private static func validate(_ part: OpenAPIPart, named name: String, beside main: OpenAPIMainFile, path: String)
        throws(SourceError) -> LoadedConfiguration<GatewayConfiguration>
    {
        var problems: [ConfigurationProblem]
        var source: Directive?
        do throws(ConfigurationProblems) {
            let assembled: AssembledConfiguration = try AssembledConfiguration([
                ConfigurationFile(source: main.sample, displayName: ""),
                ConfigurationFile(name: name, source: part.text, displayName: ""),
            ])
            if let file = assembled.parts[name] { return file.loaded }
            problems = assembled.failures[name]?.problems ?? []
            source = problems.first.flatMap { problem in part.sources.dropFirst(max(problem.line - 1, 0)).first ?? nil }
        } catch { problems = error.problems }
        let reason: String =
            problems.first.map { problem in "\(problem.path): \(problem.message); \(problem.hint)" } ?? ""
        throw SourceError(source?.line ?? SourceLine(file: path, number: 1), "the gateway refuses \(reason)")
    }

    private static func commands(for document: OpenAPIDocument) -> [String] {
        let consumers: [String] = [
            "gwnode consumers add CLIENT --group \(document.name)  # then give it a key or a password"
        ]
        return (document.security.consumerSchemes.isEmpty ? [] : consumers)
            + ["gwnode config apply --part \(document.name) part.json5"]
    }

    private static func reminders(on document: OpenAPIDocument, _ options: OpenAPIOptions) -> [String] {
        var lines: [String] = []
        let open: Int = document.operations.count { operation in operation.access.isOpen }
        if open > 0 {
            lines.append("The part asks for no credentials in \(open) of \(document.operations.count) operations.")
        }
        if options.hosts.isEmpty { lines.append(hostReminder(for: document.server)) }
        if !document.security.consumerSchemes.isEmpty {
            lines.append(
                "The gateway checks \(listed(document.security.consumerSchemes.map(quoted))) against its consumers, and "
                    + "sends the backend X-Consumer-Name in place of the credential. If the backend checks it, give "
                    + "--backend-checks; if it is a JWT, name a provider with --auth.")
        }
        for provider in document.security.providers where provider.scheme == nil && provider.hasScopes {
            lines.append("Scopes are checked as groups, so the provider \(provider.name) needs groupsClaim: \"scope\".")
        }
        if !document.unknownFields.isEmpty {
            let fields: [String] = document.unknownFields.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map {
                name, line in "\(quoted(name)) (line \(line))"
            }
            lines.append("OpenAPI does not define \(listed(fields)), which therefore had no effect.")
        }
        return lines
    }

    private static func hostReminder(for server: OpenAPIServer) -> String {
        guard let host = server.host else {
            return
                "The document names no host, so the routes apply to all hosts that have none of their own. Give --host."
        }
        let others: String = server.hasAlternatives ? " The document's other servers get no routes." : ""
        return
            "The routes are for \(printable(host + server.basePath)).\(others) To change that, give --host or --base-path."
    }

    private static func listed(_ texts: [String]) -> String {
        let shown: ArraySlice<String> = texts.prefix(8)
        return shown.joined(separator: ", ")
            + (texts.count > shown.count ? " and \(texts.count - shown.count) more" : "")
    }
}
