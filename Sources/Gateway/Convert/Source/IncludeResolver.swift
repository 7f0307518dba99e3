import Posix

/// Parses a file of nginx or keepalived, with the files that it includes.
final class IncludeResolver {
    private let dialect: Dialect
    private let reader: SourceReader
    private let access: FileAccess
    private var openFiles: [String] = []
    private(set) var includedFiles: Set<String> = []

    init(_ dialect: Dialect, _ reader: SourceReader, access: FileAccess) {
        (self.dialect, self.reader, self.access) = (dialect, reader, access)
    }

    func parse(_ file: SourceFile, depth: Int = 0) throws(SourceError) -> [Directive] {
        openFiles.append(file.path)
        defer { openFiles.removeLast() }
        return try BlockParser.parse(file, as: dialect, depth: depth, reader, include: include)
    }

    private func include(_ directive: Directive, in parent: Directive?, depth: Int) throws(SourceError) -> [Directive] {
        let pattern = directive.value
        let paths = candidates(for: pattern).lazy.map(access.match).first { !$0.isEmpty } ?? []
        if paths.isEmpty, dialect == .nginx, let stock = StockInclude.text(of: pattern) {
            directive.drop("the file is missing, and is taken to be the one that packages install")
            return try parse(SourceFile(path: pattern, bytes: Array(stock.utf8)), depth: depth)
        }
        if paths.isEmpty {
            accountForMissingFiles(of: directive, in: parent)
        } else if paths.contains(where: belongsToAnotherInstallation), StockInclude.text(of: pattern) == nil,
            !StockInclude.onlyLoadsModules(pattern)
        {
            directive.report(
                "the files come from this machine's /etc/nginx; for another server, convert its `nginx -T`")
        }
        var directives: [Directive] = []
        for path in paths.sorted() {
            if openFiles.contains(path) { throw SourceError(directive.line, "\(printable(path)) includes itself") }
            guard let file = try reader.read(path, from: access, at: directive.used().line) else {
                directive.fail("cannot read \(printable(path)); run the command as a user who can")
                continue
            }
            includedFiles.insert(path)
            directives += try parse(file, depth: depth)
        }
        return directives
    }

    private func accountForMissingFiles(of directive: Directive, in parent: Directive?) {
        let pattern = directive.value
        let alternative = dialect == .nginx ? ", or the output of `nginx -T`" : ""
        let note = "no file matches \(printable(pattern)); convert on the server itself\(alternative)"
        guard pattern.contains(where: "*?[".contains) else { return directive.fail(note) }
        let directories = candidates(for: resolve(".", relativeTo: pattern)).flatMap(access.match)
        let isKnownToBeEmpty = access.isComplete || !directories.allSatisfy(belongsToAnotherInstallation)
        // Within a server, files that were not copied may hold access rules.
        let isOutsideServers = openFiles.count == 1 && parent?.name.isOne(of: "http stream") != false
        if isKnownToBeEmpty || StockInclude.onlyLoadsModules(pattern) {
            directive.drop("no file matches it")
        } else if isOutsideServers || StockInclude.isUsuallyEmpty(pattern) {
            directive.report(note)
        } else {
            directive.fail(note)
        }
    }

    /// A file that was copied from a server names paths that may mean something else on this machine.
    private func belongsToAnotherInstallation(_ path: String) -> Bool {
        !access.isComplete && path.hasPrefix("/etc/nginx/") && !openFiles[0].hasPrefix("/etc/nginx/")
    }

    /// nginx resolves paths against the directory of nginx.conf, which is the parent of a single site's directory.
    /// Absolute paths are also tried there, for a copy of the whole directory or of single files.
    private func candidates(for pattern: String) -> [String] {
        let base = (dialect == .nginx ? openFiles.first : openFiles.last) ?? ""
        let relative = ["/etc/nginx/", "/etc/keepalived/"].lazy.compactMap(pattern.removing(prefix:)).first ?? pattern
        let beside =
            pattern.contains("*") || pattern.hasSuffix(".") ? [] : [resolve(pattern.baseName, relativeTo: base)]
        return [relative, "../" + relative].prefix(relative.hasPrefix("/") ? 1 : 2).map {
            resolve($0, relativeTo: base)
        } + (pattern.hasPrefix("/") ? [pattern] + beside : [])
    }
}
