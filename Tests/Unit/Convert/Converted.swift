import Configuration
import Convert
import Model

/// A conversion of files in memory.
struct Converted {
    let conversion: Conversion

    init(_ texts: String..., files: [String: String] = [:]) throws {
        try self.init(bytes: texts.map { Array($0.utf8) }, files: files)
    }

    init(bytes: [[UInt8]], files: [String: String] = [:]) throws {
        let sources = bytes.enumerated().map { SourceFile(path: "file\($0 + 1)", bytes: $1) }
        conversion = try Conversion(sources, access: FileAccess(files: files.mapValues { Array($0.utf8) }))
    }

    /// A frontend with these lines, before a backend with those.
    static func haproxy(_ frontend: String, backend: String = "") throws -> Converted {
        try Converted(
            "defaults\n mode http\nfrontend www\n bind :80\n\(frontend)\n default_backend app\nbackend app\n\(backend)\n server a 10.0.0.1:80\n"
        )
    }

    /// A server whose second line is `body`.
    static func nginx(_ body: String) throws -> Converted { try Converted("server {\n\(body)\n}\n") }

    var text: String { conversion.gatewayFile }
    /// The gateway file without comments, line breaks and final commas.
    var compact: String {
        text.split(separator: "\n").map { $0.split(separator: "  // ").first ?? "" }.filter {
            !$0.drop { $0 == " " }.hasPrefix("//")
        }
        .flatMap { $0.split(separator: " ") }.joined(separator: " ").replacing(", }", with: " }").replacing(
            ", ]", with: "]"
        ).replacing("[ ", with: "[")
    }

    var everything: String {
        ([text] + conversion.commands + conversion.nodeFileKeys + conversion.directives.flatMap(\.notes)).joined(
            separator: "\n")
    }

    var nodeFileKeysExceptListen: [String] { conversion.nodeFileKeys.filter { !$0.hasPrefix("listen:") } }

    func lines(_ outcome: Directive.Outcome) -> [Int] {
        conversion.directives.filter { $0.outcome == outcome }.map(\.line.number)
    }

    var problems: [ConfigurationProblem] {
        do throws(ConfigurationProblems) {
            _ = try GatewayConfiguration.load(Array(text.utf8), file: "", as: .new)
        } catch { return error.problems }
        return []
    }
}
