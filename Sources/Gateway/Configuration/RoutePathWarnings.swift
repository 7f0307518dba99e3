import HTTP
import Model

/// Detects route paths written in the pattern syntax of other gateways, such as `/api/*` or `/users/:id`. gwnode
/// matches such a path literally, so it matches almost no request. A new path of this kind is reported when it is
/// applied, and one that is already in use is served unchanged.
extension GatewayConfiguration {
    /// Returns a problem for each route path that looks like a pattern, such as `/api/*`, which gwnode would match
    /// literally. `bytes` is the source text of this configuration.
    package func patternLikePathProblems(in bytes: [UInt8], file: String) -> [ConfigurationProblem] {
        guard self.routes.contains(where: { $0.paths.contains { Self.prefix(meantBy: $0) != nil } }),
            let routeNodes = (try? JSON5Parser.parse(bytes))?["routes"]?.listElements
        else { return [] }
        let source = ConfigurationSourceText(file: file, bytes: bytes)
        return routeNodes.enumerated().flatMap { index, route -> [ConfigurationProblem] in
            guard let value = route["path"] else { return [] }
            return value.listElements.compactMap { value in
                guard let path = value.string, let prefix = Self.prefix(meantBy: path) else { return nil }
                return source.problem(
                    at: value.offset, path: "routes[\(index)].path",
                    message: "\(quoted(path)) is not a pattern here and would match almost nothing",
                    hint: ForeignPathHints.hint(for: path)
                        ?? "use \(quoted(prefix)): a path also matches everything below it")
            }
        }
    }

    /// Returns the part of the path before its first pattern segment, as in `/api/*`, `/users/:id` or `/*.php`, or nil
    /// if there is no such segment.
    static func prefix(meantBy path: String) -> String? {
        let segments = path.split(separator: "/")
        guard let first = segments.firstIndex(where: isPattern) else { return nil }
        return "/" + segments[..<first].joined(separator: "/")
    }

    private static func isPattern(_ segment: Substring) -> Bool {
        segment.first != "{" && segment.contains("*") || ForeignPathHints.parameterName(in: segment) != nil
    }
}
