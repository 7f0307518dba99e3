import Configuration
import Model
import Posix

/// The gateway file that does what some files of HAProxy, nginx and keepalived do.
package struct Conversion {
    package let gatewayFile: String
    /// Every directive of the input, in its order, with its outcome.
    package let directives: [Directive]
    package let commands: [String]
    package let nodeFileKeys: [String]

    package var isComplete: Bool { !directives.contains { $0.outcome == .unconverted } }

    package init(_ files: [SourceFile], access: FileAccess) throws(SourceError) {
        let reader = SourceReader(access)
        let input = try Input(files, reader)
        let draft = Draft(reader)
        HAProxyConverter.convert(input.haproxy, into: draft)
        NginxConverter.convert(input.nginx, into: draft)
        let proxies = (input.haproxy.isEmpty ? [] : ["haproxy"]) + (input.nginx.isEmpty ? [] : ["nginx"])
        KeepalivedConverter.convert(input.keepalived, replacing: proxies, into: draft)

        draft.proxies.reportDifferences()
        let writer = GatewayFileWriter(draft)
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
        if draft.listeners.isEmpty, draft.addresses.isEmpty {
            first.fail("the files have no frontend, server or virtual address; name those that do too")
        } else if let excess = draft.upstreams.dropFirst(GatewayConfiguration.Limit.upstreams).first {
            excess.sources[0].fail(
                "a gateway file has at most \(GatewayConfiguration.Limit.upstreams) upstreams; see docs/traffic/parts.md"
            )
        } else {
            let written = writer.text(heading: heading, marking: [])
            Self.reportInvalidValues(in: written.text, sources: written.sources, otherwiseAt: first)
            unmarked = written.text
        }
        directives = roots.flatMap(\.withDescendants)
        let hasMarks = directives.contains { $0.outcome == .unconverted }
        gatewayFile = hasMarks ? writer.text(heading: heading, marking: roots).text : unmarked
        (commands, nodeFileKeys) = (draft.setup.steps, draft.setup.nodeFileKeys)
    }

    /// The gateway's own validation knows all ranges and limits, so the converters do not repeat them.
    private static func reportInvalidValues(in text: String, sources: [Directive?], otherwiseAt first: Directive) {
        do throws(ConfigurationProblems) {
            _ = try GatewayConfiguration.load(Array(text.utf8), file: "", as: .new)
        } catch {
            for problem in error.problems {
                let source = sources.dropFirst(max(problem.line - 1, 0)).lazy.compactMap(\.self).first ?? first
                source.fail("the gateway refuses \(problem.path): \(problem.message); \(problem.hint)")
            }
        }
    }
}

/// The parsed files. Those of one proxy form one configuration, whereas each of keepalived's belongs to one machine.
private struct Input {
    var haproxy: [Directive] = []
    var nginx: [Directive] = []
    var keepalived: [[Directive]] = []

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
