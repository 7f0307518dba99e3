import Configuration
import FoundationEssentials
import FuzzTargets
import Model
import Posix
import Testing

/// Makes one mistake at a time in each example. With a second one, the rules for the whole file would not run.
struct OneMistakeTests {
    private static let repository = #filePath.split(separator: "/").dropLast(4).map { "/" + $0 }.joined()
    /// Examples resemble each other, so each kind of mistake is made only in this many of them.
    private static let repeats = 3
    /// An unoptimised build makes every copy of an element, but only one in this many other mistakes.
    private static let sampling: UInt64 = isOptimizedBuild ? 1 : 16

    /// Each example, with the first file around it that is valid in each role.
    private static let validFiles = Result {
        try examples().map { example in
            let candidates = files(around: example)
            var byRole: [ConfigurationRole: String] = [:]
            for role in ConfigurationRole.allCases { byRole[role] = candidates.first(where: role.load) }
            return (example: example, byRole: byRole)
        }
    }

    @Test(arguments: ConfigurationRole.allCases)
    func noMistakeStopsANode(role: ConfigurationRole) throws {
        var random = RandomSource(seed: 1)
        let files = try Self.validFiles.get().compactMap { $0.byRole[role] }
        let shape = role == .nodeFile ? NodeConfiguration.schema.shape : GatewayConfiguration.schema.shape
        var (counts, outcomes): ([String: Int], [Bool]) = ([:], [])
        for file in files.shuffled(using: &random).map({ Array($0.utf8) }) {
            for mistake in ConfigurationMistake.all(in: try JSON5Parser.parse(file), of: shape) {
                counts[mistake.kind, default: 0] += 1
                let isSampled = counts[mistake.kind]! <= Self.repeats && random.next() % Self.sampling == 0
                guard isSampled || mistake.kind.hasSuffix("[] copy") else { continue }
                outcomes.append(role.load(mistake.text(in: file)))
            }
        }
        print(
            "\(role): \(outcomes.count) mistakes in \(files.count) files, of which \(outcomes.count { $0 }) stay valid")
        #expect(outcomes.count { $0 } > 20 && outcomes.count { !$0 } > 20)
    }

    @Test func everyExampleTakesPart() throws {
        for (example, byRole) in try Self.validFiles.get() where byRole.isEmpty {
            // Files of route tests never reach a node, and have a fuzz target of their own.
            if (try? RouteTestCase.read(Array(example.utf8), file: "")) != nil { continue }
            // An edit may rely on the earlier steps of its guide, whose test applies them in order.
            #expect(example.contains("// gateway.json5"), "no file fits around \(example)")
        }
    }

    private static func examples() throws -> [String] {
        let blocks = try texts(in: "docs", ending: ".md").flatMap { page in
            page.split(separator: "```json5\n").dropFirst().map { String($0.split(separator: "```")[0]) }
        }
        let variables = ["APP_HOST": "10.0.0.21", "PORT": "8080"]
        return try (blocks + texts(in: "cluster-configs", ending: ".json5")).map { text in
            let expanded = try EnvironmentExpander.resolve(Array(text.utf8), file: "") { variables[$0] ?? "1" }
            return String(decoding: expanded, as: UTF8.self)
        }
    }

    private static func texts(in folder: String, ending: String) throws -> [String] {
        let names = try FileManager.default.subpathsOfDirectory(atPath: "\(repository)/\(folder)")
        return try names.filter { $0.hasSuffix(ending) }.sorted().map { name in
            String(decoding: try readFile("\(repository)/\(folder)/\(name)", limit: 1 << 20), as: UTF8.self)
        }
    }

    /// Returns the files that an example may be a fragment of.
    private static func files(around example: String) -> [String] {
        let names = Set(example.matches(of: /upstream: "([a-z][a-z0-9-]*)"/).map(\.1) + ["app"]).sorted()
        let upstreams = names.map { "{ name: '\($0)', backends: ['10.0.0.21:80'] }" }.joined(separator: ", ")
        let partKeys = [("routes", "[]"), ("upstreams", "[\(upstreams)]")]
        let mainKeys = partKeys + [("listeners", "[{ name: 'web', port: 80 }, { name: 'internal', port: 81 }]")]
        let nodeKeys = [
            ("cluster", "'x'"), ("node", "{ id: 1, name: 'gw1' }"), ("dataDirectory", "'data'"),
            ("peers", "[{ id: 1, name: 'gw1', raft: '127.0.0.1:8101', admin: '127.0.0.1:8091' }]"),
        ]
        let frames = [
            "%", "{ % }", "{ routes: [%] }", "{ routes: [{ path: '/', upstream: 'app', % }] }", "{ upstreams: [%] }",
            "{ upstreams: [{ name: 'app', % }] }", "{ upstreams: [{ name: 'app', backends: ['10.0.0.21:80'], % }] }",
            "{ listeners: [{ name: 'web', port: 443, % }] }", "{ listeners: [{ name: 'web', port: 443, tls: { % } }] }",
        ]
        return frames.flatMap { frame -> [String] in
            let bytes = Array(frame.replacing("%", with: example).utf8)
            guard let file = try? JSON5Parser.parse(bytes) else { return [] }
            return [[], partKeys, mainKeys, nodeKeys].map { keys in
                let missing = keys.filter { file.member($0.0) == nil }.map { "\($0): \($1), " }.joined()
                return "{ " + missing + String(decoding: bytes[(file.offset + 1)...], as: UTF8.self)
            }
        }
    }
}
