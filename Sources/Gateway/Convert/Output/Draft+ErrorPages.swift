import Model
import Posix

extension Draft {
    /// Returns the `body` of an error page, or nil after reporting why the file cannot be one.
    ///
    /// - Parameter hasResponseHead: Whether the file starts with a status line and headers, as HAProxy's do.
    func errorPage(at path: String, hasResponseHead: Bool, from source: Directive) -> Setting? {
        guard path.utf8.allSatisfy({ 0x20..<0x7f ~= $0 && !#""\{}$"#.utf8.contains($0) }) else {
            source.report("`${file:…}` cannot name this path, so clients get the gateway's own page; see `errors`")
            return nil
        }
        if let bytes = reader.access.read(path) {
            guard bytes.count <= FixedRouteResponse.maxBodyBytes, String(validating: bytes, as: UTF8.self) != nil else {
                source.report("the page is not UTF-8 of at most 64 KiB, so clients get the gateway's own; see `errors`")
                return nil
            }
        } else {
            source.report("the page cannot be read here; run the commands where it exists, or remove it from `errors`")
        }
        source.used()
        guard hasResponseHead else { return .file(path: path) }
        let stem = path.baseName.removing(suffix: ".http") ?? path.baseName
        let copy = setup.name(for: "page \(path)", like: "error-\(stem)") + ".html"
        setup.add("sed '1,/^[[:space:]]*$/d' \(shellQuoted(path)) > \(copy)  # beside gateway.json5")
        return .file(path: copy)
    }
}
