/// The settings of a route that serves the files of a directory.
package struct RouteFiles: Hashable, Sendable {
    /// An absolute path without `.`, `..` and empty segments.
    package var root: String
    /// The names of the files that are tried for a directory, in order.
    package var index: [String]
    /// The file that is served for pages that do not exist, relative to `root` and without a leading slash.
    package var fallback: String?
    /// Content types by lowercase extension, which take precedence over the built-in ones.
    package var types: [String: String]
    package var servesPrecompressed: Bool

    package init(
        root: String, index: [String] = RouteFiles.defaultIndex, fallback: String? = nil,
        types: [String: String] = [:], servesPrecompressed: Bool = true
    ) {
        self.root = root
        self.index = index
        self.fallback = fallback
        self.types = types
        self.servesPrecompressed = servesPrecompressed
    }

    package static let defaultIndex = ["index.html"]
    /// The key in `types` for files whose extension is unknown.
    package static let otherTypesKey = "*"

    /// Whether a file or directory with this name is never served. Such names hold secrets, as `.git` and `.env` do.
    package static func isHidden(_ name: Slice<UnsafeRawBufferPointer>) -> Bool {
        name.first == UInt8(ascii: ".") && !name.elementsEqual(".well-known".utf8)
    }
}

extension Route {
    package var files: RouteFiles? {
        if case .files(let files) = action { files } else { nil }
    }
}
