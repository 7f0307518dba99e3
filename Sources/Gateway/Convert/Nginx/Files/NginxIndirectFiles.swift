/// Keeps the files reachable that a location finds under another name, such as `/about.html` for `/about`.
///
/// Unless `pathReadings` is empty, the gateway applies the access rules of the file's own path. nginx does so only for
/// `index`, and even then admits the request to an `internal` location.
struct NginxIndirectFiles {
    let location: NginxLocation
    let server: NginxServer
    let search: NginxFileSearch

    func admitting(_ targets: [NginxTarget]) -> [NginxTarget] {
        guard server.pathReadings != nil else { return targets }
        if let owner = internalOwner {
            if server.restrictsOnlyInternalAndHiddenPaths { return targets.map(Self.unchecked) }
            recordRefusal(by: owner)
        }
        guard let owner = restrictedOwner else { return targets }
        guard servesOnlyOwnFiles(targets), !search.redirectsToIndex || location.expression == nil else {
            recordRefusal(by: owner)
            return targets
        }
        guard search.redirectsToIndex, let last = targets.last else { return targets.map(Self.unchecked) }
        return targets.dropLast() + [last.when(.pathMatching("/$")), Self.unchecked(last)]
    }

    /// The internal location to which nginx redirects for an index, or for a script without its extension.
    private var internalOwner: NginxLocation? {
        guard let directory = location.directory else { return nil }
        let indexes = search.redirectsToIndex ? search.indexes : []
        var names = indexes.map { "other/\($0)" } + indexes.filter { !$0.hasSuffix(".php") }
        if search.extensions.contains("php") { names.append("other.php") }
        return names.map { server.location(for: directory + $0) }.first(where: \.isInternal)
    }

    /// A location with access rules for files that `try_files` sends without choosing a location again.
    private var restrictedOwner: NginxLocation? {
        let endings = search.extensions.filter { $0 != "php" }.map { "." + $0 }
        let indexes = search.redirectsToIndex ? [] : search.indexes.map { "/" + $0 }
        return (endings + indexes).lazy.compactMap(restrictedOwner(ofFilesEndingIn:)).first
    }

    private func restrictedOwner(ofFilesEndingIn ending: String) -> NginxLocation? {
        server.restrictedLocations.first { other in
            guard other.scope.block !== location.scope.block else { return false }
            guard let expression = other.expression else {
                return other.path.hasPrefix(location.path) && other.path.hasSuffix(ending)
                    && !server.redirectsInternally(to: other)
            }
            let starts = (try? SearchExpression(expression, isDecoded: true).literalStarts) ?? []
            let named = starts.compactMap { $0.removing(suffix: ending) }.filter { $0.hasPrefix("/") }
            let samples = ([location.directory ?? "/"] + other.namedDirectories).map { $0 + "other" }
            return (named + samples).contains { path in
                server.location(for: path + ending).scope.block === other.scope.block
                    && server.location(for: path).scope.block === location.scope.block
            }
        }
    }

    /// Files are never found by ambiguous paths, but a backend or another location's page still needs the check.
    private func servesOnlyOwnFiles(_ targets: [NginxTarget]) -> Bool {
        if case .page(let path) = search.fallback, server.location(for: path).scope.block !== location.scope.block {
            return false
        }
        return targets.allSatisfy { $0.action.settings["upstream"] == nil }
    }

    private func recordRefusal(by owner: NginxLocation) {
        let note =
            "line \(owner.scope.block.line.number) also restricts the files that it finds as an index or by adding an "
            + "extension; give their paths a route with `pathReadings: []`"
        switch search.fallback {
        case .script, .backend: search.source.report(note)
        case .notFound, .file, .page: search.source.fail(note)
        }
    }

    private static func unchecked(_ target: NginxTarget) -> NginxTarget {
        var target = target
        if target.action.settings["files"] != nil { target.action.settings["pathReadings"] = .list([]) }
        return target
    }
}
