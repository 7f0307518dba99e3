import HTTP
import Model

/// The directory in which a route's PHP script sees itself, according to its `SCRIPT_NAME`.
///
/// If a path lies outside that directory and has the script's name anywhere, Symfony and Laravel drop as many bytes from
/// it as `SCRIPT_NAME` has. Padding then lets a client choose the page, whichever route the path matches.
struct ScriptPlace {
    private let name: UnsafeRawBufferPointer
    /// The number of segments that `SCRIPT_NAME` takes from the request's path.
    private let prefixSegments: Int
    /// The part of the path between those segments and the name. It starts and ends with a slash.
    private let directory: UnsafeRawBufferPointer
    /// The route's own path, which may have the name, because it leaves a client no room for padding.
    private let routePath: UnsafeRawBufferPointer

    /// Returns the places of a route's scripts, except `/`, outside which no path lies.
    static func compile(_ route: Route, path: String, in arena: MemoryArena) -> UnsafeBufferPointer<ScriptPlace> {
        let places: [ScriptPlace] = route.phpScripts.compactMap { script in
            let isMounted: Bool = route.filesFirst?.keepsPath == false && route.showsPathToScripts
            let prefixSegments: Int = isMounted ? PathPattern(path).prefixSegments.count : 0
            let names: [Substring] = script.split(separator: "/")
            guard let name = names.last, prefixSegments > 0 || names.count > 1 else { return nil }
            return ScriptPlace(
                name: arena.copy(String(name)), prefixSegments: prefixSegments,
                directory: arena.copy("/" + names.dropLast().map { "\($0)/" }.joined()), routePath: arena.copy(path))
        }
        return arena.copy(places)
    }

    /// - Parameter path: The path as backends receive it, with its escapes and repeated slashes.
    func isNameMisplaced(in path: UnsafeRawBufferPointer) -> Bool {
        if encloses(path) || path.equalsExactly(routePath) { return false }
        return path.indices.contains { Self.decoded(path[$0...]).starts(with: name) }
    }

    private func encloses(_ path: UnsafeRawBufferPointer) -> Bool {
        var rest: Slice<UnsafeRawBufferPointer> = path[...]
        for _ in 0..<prefixSegments {
            rest = rest.dropFirst()
            // `SCRIPT_NAME` has no repeated slashes, so this path does not start with it.
            if rest.first == .slash { return false }
            rest = rest.drop { $0 != .slash }
        }
        return rest.isEmpty || Self.decoded(rest).starts(with: directory)
    }

    private static func decoded(_ path: Slice<UnsafeRawBufferPointer>) -> DecodedQueryComponent {
        DecodedQueryComponent(UnsafeRawBufferPointer(rebasing: path), plus: UInt8(ascii: "+"))
    }
}

extension Route {
    /// Whether the route's own path is part of the names by which scripts know themselves.
    var showsPathToScripts: Bool { behavior.rewrite.prefix == nil && behavior.rewrite.path == nil }
}
