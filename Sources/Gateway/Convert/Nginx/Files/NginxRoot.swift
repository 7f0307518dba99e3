import Posix

/// The directory in which a location finds its files, according to `root` or `alias`.
struct NginxRoot {
    let line: Directive
    /// Without a final slash. An `alias` can also name a single file.
    let directory: String
    /// The start of the path that the directory stands for, or nil if the whole path is looked up below it.
    let base: String?
}

extension NginxRoot {
    /// Returns nil if the block neither has nor inherits one.
    init?(_ scope: NginxScope) throws(Unsupported) {
        guard let line = scope.last("root", "alias")?.used() else { return nil }
        var value = scope.expandingConstants(line.value)
        var base: String?
        if line.name == "alias", let depth = scope.blocks.lastIndex(where: { !$0.all("alias").isEmpty }) {
            let owner = try NginxLocation(parsing: NginxScope(blocks: Array(scope.blocks[...depth])))
            base = owner.path
            if let expression = owner.expression {
                guard let capture = try NginxCapture(expression), let start = capture.text(before: value) else {
                    throw Unsupported("this `alias` of an expression is not converted; write a route for each prefix")
                }
                base = capture.prefix
                value = start
            }
            if !owner.isExact, base?.hasSuffix("/") == true, !value.hasSuffix("/") {
                throw Unsupported("its `alias` lacks the final slash, so nginx finds no files in it; add the slash")
            }
        }
        guard !value.contains("$") else {
            throw Unsupported("the directory depends on a variable; write a route for each")
        }
        self.init(line: line, directory: resolve(value, relativeTo: "/usr/share/nginx/").withoutFinalSlash, base: base)
    }

    /// The file that a request's path names.
    func file(for path: String) -> String {
        directory + (path.removing(prefix: base?.withoutFinalSlash ?? "") ?? path)
    }

    /// The path of a file below the directory, with a leading slash, or nil if it lies elsewhere.
    func name(of file: String) -> String? {
        file.hasPrefix(directory + "/") ? file.removing(prefix: directory) : nil
    }
}
