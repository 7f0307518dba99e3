import HTTP
import Model

/// The compiled form of `RouteFiles`. It is an object so that a disk thread can use it after its routing table is gone.
final class FileSource: @unchecked Sendable {
    let settings: RouteFiles
    /// Identifies `settings` within this process, so that cached lookups survive a reload that does not change them.
    let id: UInt64
    /// The path of the fallback below the root, or empty if there is none.
    let fallback: UnsafeRawBufferPointer
    let isExact: Bool
    /// Whether an upstream gets the requests without a file.
    let hasUpstream: Bool
    /// Whether the route admits only known clients, and so takes the place of the passwords and addresses in `.htaccess`.
    let checksClients: Bool
    /// Whether the route's own path is part of the names by which scripts know themselves.
    let showsPrefix: Bool
    private let indexes: [String]
    private let arena = MemoryArena(blockSize: 64)

    init(_ settings: RouteFiles, of route: Route) {
        self.settings = settings
        hasUpstream = route.filesFirst != nil
        checksClients =
            !route.behavior.auth.isEmpty || !route.match.clients.isEmpty
            || route.behavior.accessLists.contains { !$0.allow.isEmpty || !$0.clientSubjects.isEmpty }
        let traits: UInt64 = (hasUpstream ? 1 : 0) | (checksClients ? 2 : 0)
        id = UInt64(truncatingIfNeeded: settings.hashValue) ^ traits
        fallback = arena.copy(settings.fallback ?? "")
        isExact = route.pathType == .exact && !settings.keepsPath
        showsPrefix = route.showsPathToScripts
        let addsScript = hasUpstream && !settings.index.contains(FastCGISettings.indexScript)
        indexes = (addsScript ? [FastCGISettings.indexScript] : []) + settings.index
    }

    /// The files that are tried for a `FileTarget.path`, in order.
    func names(for path: [UInt8]) -> [[UInt8]] {
        if path.isEmpty || path.last == .slash { return indexes.map { path + $0.utf8 } }
        return [path] + (RouteFiles.isScript(path) ? [] : settings.extensions.map { path + ".\($0)".utf8 })
    }

    /// Whether a file is kept from clients because it may hold the source of a script.
    func withholdsSource(_ name: [UInt8]) -> Bool { !settings.sendsPHPSources && RouteFiles.mayHaveSource(name) }

    /// The number of segments at the start of a request's path that do not name the file.
    func skippedSegments(of plan: UnsafePointer<RoutePlan>?) -> Int {
        settings.keepsPath ? 0 : plan?.pointee.segmentCount ?? 0
    }

    /// Returns the end of the first segment after the route's path that names a script. The rest is its `PATH_INFO`.
    func scriptEnd(in path: UnsafeRawBufferPointer, after segments: Int) -> Int {
        guard hasUpstream else { return path.count }
        var position = RawPathPrefixLocator.restOffset(of: path, after: segments)
        while position < path.count, !RouteFiles.isScript(path.segment(after: &position)) {}
        return position
    }

    /// The full path of a file, for messages.
    func path(of name: some Collection<UInt8>) -> String { "\(settings.root)/\(String(decoding: name, as: UTF8.self))" }

    /// Returns what a request names. An exact route serves its index, because it does not match its path with a slash.
    func target(of path: UnsafeRawBufferPointer, after segments: Int, into buffer: UnsafeMutableRawBufferPointer)
        -> FileTarget
    {
        isExact ? .path(.empty) : FileTarget(path, after: segments, into: buffer)
    }
}
