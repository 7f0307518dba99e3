import Configuration
import Model
import Posix

/// The gateway file that does what some files of HAProxy, nginx and keepalived do, or the part for an OpenAPI document.
package struct Conversion {
    package let gatewayFile: String
    /// Every directive of the input, in its order, with its outcome.
    package let directives: [Directive]
    package let commands: [String]
    package let nodeFileKeys: [String]
    /// The lines that a part needs in the main file.
    package let mainFileKeys: [String]
    /// The lines of the drop-in that the systemd service needs.
    package let serviceDropIn: [String]
    /// What the user has to arrange besides running the commands.
    package let reminders: [String]
    /// The gateway file as the nodes will read it, except for the text of error pages. Nil if it is invalid.
    package let loaded: LoadedConfiguration<GatewayConfiguration>?

    package var isComplete: Bool { !directives.contains { $0.outcome == .unconverted } }

    /// The warnings that loading the gateway file gives.
    package var warnings: [String] { loaded?.warnings.map(\.descriptionWithinFile) ?? [] }

    /// - Parameter sharesSettings: Whether what routes repeat is moved to `routeDefaults` and `policies`.
    package init(_ files: [SourceFile], access: FileAccess, sharesSettings: Bool = true) throws(SourceError) {
        let reader = SourceReader(access)
        let input = try Input(files, reader)
        let draft = Draft(reader)
        HAProxyConverter.convert(input.haproxy, into: draft)
        NginxConverter.convert(input.nginx, into: draft)
        let proxies = (input.haproxy.isEmpty ? [] : ["haproxy"]) + (input.nginx.isEmpty ? [] : ["nginx"])
        KeepalivedConverter.convert(input.keepalived, replacing: proxies, into: draft)

        draft.finish()
        let writer = GatewayFileWriter(draft, sharesSettings: sharesSettings)
        DirectiveTable.haproxy.account(for: input.haproxy)
        DirectiveTable.nginx.account(for: input.nginx)
        DirectiveTable.keepalived.account(for: input.keepalived.flatMap(\.self))
        let roots = input.haproxy + input.nginx + input.keepalived.flatMap(\.self)
        guard let first = roots.first else {
            throw SourceError(SourceLine(file: files.first?.path ?? "", number: 1), "there is nothing to convert")
        }

        let fileNames = files.map(\.path.baseName).joined(separator: ", ")
        let heading = ["Converted from \(fileNames)."] + draft.explanationOfDefaults
        var unmarked = ""
        var validated: LoadedConfiguration<GatewayConfiguration>?
        if draft.listeners.isEmpty, draft.addresses.isEmpty {
            first.fail("the files have no frontend, server or virtual address; name those that do too")
        } else if let excess = draft.upstreams.dropFirst(GatewayConfiguration.Limit.upstreams).first {
            excess.sources[0].fail(
                "a gateway file has at most \(GatewayConfiguration.Limit.upstreams) upstreams; see docs/traffic/parts.md"
            )
        } else {
            let written = writer.text(heading: heading, marking: [])
            validated = Self.validate(written.text, sources: written.sources, otherwiseAt: first)
            unmarked = written.text
        }
        directives = roots.flatMap(\.withDescendants)
        let hasMarks = directives.contains { $0.outcome == .unconverted }
        gatewayFile = hasMarks ? writer.text(heading: heading, marking: roots).text : unmarked
        loaded = hasMarks ? nil : validated
        commands = draft.setup.steps
        nodeFileKeys = draft.setup.nodeFileKeys
        mainFileKeys = []
        let prerequisites = Prerequisites(draft)
        serviceDropIn = prerequisites.dropIn(group: input.group)
        reminders = prerequisites.reminders
    }

    /// The gateway's own validation knows all ranges and limits, so the converters do not repeat them.
    private static func validate(_ text: String, sources: [Directive?], otherwiseAt first: Directive)
        -> LoadedConfiguration<GatewayConfiguration>?
    {
        do throws(ConfigurationProblems) {
            return try GatewayConfiguration.load(Array(text.utf8), file: "", as: .new)
        } catch {
            for problem in error.problems {
                let source = sources.dropFirst(max(problem.line - 1, 0)).lazy.compactMap(\.self).first ?? first
                source.fail("the gateway refuses \(problem.path): \(problem.message); \(problem.hint)")
            }
            return nil
        }
    }
}

/// The parsed files. Those of one proxy form one configuration, whereas each of keepalived's belongs to one machine.
private struct Input {
    var haproxy: [Directive] = []
    var nginx: [Directive] = []
    var keepalived: [[Directive]] = []

    /// The group that the proxy runs as, or else the one that Debian gives it.
    var group: String {
        let lines =
            nginx.filter { $0.name == "user" } + haproxy.filter { $0.name == "global" }.flatMap { $0.all("group") }
        if let name = lines.first?.arguments.last, name != "root" { return Names.valid(name) }
        return nginx.isEmpty ? "haproxy" : "www-data"
    }

    init(_ files: [SourceFile], _ reader: SourceReader) throws(SourceError) {
        var nginxFiles: [(path: String, directives: [Directive])] = []
        let nginxResolver = IncludeResolver(.nginx, reader, access: reader.access)
        for file in files {
            try reader.count(file, at: SourceLine(file: file.path, number: 1))
            let dumped = file.dumpedFiles
            if let main = dumped.first {
                let access = FileAccess(files: Dictionary(dumped.map { ($0.path, $0.bytes) }) { first, _ in first })
                nginx += try IncludeResolver(.nginx, reader, access: access).parse(main)
                continue
            }
            switch try file.dialect() {
            case .haproxy: try HAProxyParser.parse(file, into: &haproxy, reader)
            case .nginx: nginxFiles.append((file.path, try nginxResolver.parse(file)))
            case .keepalived:
                keepalived.append(try IncludeResolver(.keepalived, reader, access: reader.access).parse(file))
            }
        }
        nginx += nginxFiles.filter { !nginxResolver.includedFiles.contains($0.path) }.flatMap(\.directives)
    }
}
