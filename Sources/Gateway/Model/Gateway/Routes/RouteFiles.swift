import HTTP

/// The settings of a route that serves the files of a directory.
package struct RouteFiles: Hashable, Sendable {
    /// An absolute path without `.`, `..` and empty segments.
    package var root: String
    /// The names of the files that are tried for a directory, in order.
    package var index: [String]
    /// The file that is served for pages that do not exist, relative to `root` and without a leading slash.
    package var fallback: String?
    /// Whether `fallback` is the site's error page, which has the status 404.
    package var isFallbackError: Bool = false
    /// The extensions that are tried for a name that is no file, without their dots.
    package var extensions: [String] = []
    /// Whether the whole path of a request names the file, and not only what follows the route's path.
    package var keepsPath: Bool = false
    /// Whether symbolic links may lead out of `root`, to any place that could be a root.
    package var followsLinks: Bool = false
    /// Whether the route also serves directories that an `.htaccess` protects.
    package var ignoresHtaccess: Bool = false
    /// Whether files that may hold the source of a PHP script are sent. Only a route without an upstream can set it.
    package var sendsPHPSources: Bool = false
    /// The paths below `root` of the private keys that the gateway file names.
    package var privateKeys: Set<[UInt8]> = []
    /// The paths below `root` of the listeners' certificate directories. An empty one is the root itself.
    package var certificateDirectories: Set<[UInt8]> = []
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

    /// This is not generic, because other modules could not specialise it for the path of every request.
    package static func isScript(_ path: UnsafeRawBufferPointer) -> Bool {
        UnsafeRawBufferPointer(rebasing: path.suffix(4)).equalsExactly(".php")
    }

    package static func isScript(_ path: [UInt8]) -> Bool { path.withUnsafeBytes(isScript) }

    /// Whether a file may hold a script's source, as `a.PHP`, `a.php.bak` and `a.php~` do.
    package static func mayHaveSource(_ path: [UInt8]) -> Bool {
        let name = String(decoding: path.split(separator: UInt8(ascii: "/")).last ?? [], as: UTF8.self).lowercased()
        let extensions = name.split(separator: ".").dropFirst()
        if let last = extensions.last, assetExtensions.contains(last) { return false }
        return extensions.contains { ["php", "phps", "phtml"].contains($0.prefix(while: \.isLetter)) }
    }

    /// Whether the gateway may read a private key from the file with this path below `root`.
    package func mayHavePrivateKey(_ path: [UInt8]) -> Bool {
        if privateKeys.contains(path) { return true }
        return certificateDirectories.contains(Array(path[..<(path.lastIndex(of: .slash) ?? 0)]))
            && [".pem", ".crt", ".key"].contains { path.suffix(4).elementsEqual($0.utf8) }
    }

    /// No editor or backup gives these to a copy of a script, unlike `txt` or `gz`.
    private static let assetExtensions: Set<Substring> = [
        "html", "htm", "js", "mjs", "css", "png", "jpg", "jpeg", "gif", "svg", "webp", "avif", "ico", "pdf", "mp3",
        "mp4", "webm",
    ]
}

extension Route {
    package var files: RouteFiles? {
        if case .files(let files) = action { files } else { filesFirst }
    }
}
