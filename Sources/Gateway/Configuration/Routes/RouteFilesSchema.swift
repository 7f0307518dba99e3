import HTTP
import Model
import Posix

extension Schema where Value == RouteFiles {
    static let files = Schema<RouteFiles?>.object(
        root, index, fallback, notFound, extensions, keepPath, followLinks, ignoreHtaccess, sendPHPSources, types,
        precompressed
    ) {
        root, index, fallback, notFound, extensions, keepsPath, followsLinks, ignoresHtaccess, sendsSources, types,
        precompressed -> RouteFiles? in
        if fallback != nil, notFound != nil { return nil }
        var files = RouteFiles(
            root: root, index: index, fallback: fallback ?? notFound, types: types, servesPrecompressed: precompressed)
        (files.isFallbackError, files.extensions, files.keepsPath) = (notFound != nil, extensions, keepsPath)
        files.followsLinks = followsLinks
        files.ignoresHtaccess = ignoresHtaccess
        files.sendsPHPSources = sendsSources
        return files
    }.rule({ $0 != nil }, message: "has both fallback and notFound", hint: "use one of them").map { $0! }
        .orShorthand(Schema<String>.absoluteDirectory.shape) { [JSON5Member(implied: "root", $0)] }

    private static var root: SchemaField<String> {
        .required(
            "root", Schema<String>.absoluteDirectory.withoutPlaceholders, parts: .refused,
            "Directory with the files, on every node. The part of the request path after the route's path names the "
                + "file. The directory must lie within the node file's fileRoots."
        ).example("\"/srv/app\"")
    }

    private static var index: SchemaField<[String]> {
        let names = Schema<[String]>.array(of: .fileName.distinct(), count: 0...8)
        return .optional(
            "index", names.orShorthand(Schema<String>.fileName) { [$0] }, default: RouteFiles.defaultIndex,
            parts: .refused,
            "Files to try for a directory, in order. Directories are never listed."
        ).example("[\"index.html\", \"index.htm\"]")
    }

    private static var fallback: SchemaField<String?> {
        .optional(
            "fallback", Schema<String>.pathBelowRoot, parts: .refused,
            "File to serve for pages that do not exist, as a single-page application needs it. Missing scripts, "
                + "styles and images still get 404."
        ).example("\"/index.html\"")
    }

    private static var notFound: SchemaField<String?> {
        .optional(
            "notFound", Schema<String>.pathBelowRoot, parts: .refused,
            "File to send with status 404 for paths that do not exist."
        ).example("\"/404.html\"")
    }

    private static var extensions: SchemaField<[String]> {
        let name = Schema<String>.name.rule(
            { !$0.contains(".") }, message: "has a dot", hint: "write it as in \"html\"")
        return .optional(
            "extensions", .array(of: name.distinct(), count: 0...4), default: [], parts: .refused,
            "Extensions to try for a path that names no file, so that /about can be about.html."
        ).example("[\"html\"]")
    }

    private static var keepPath: SchemaField<Bool> {
        .optional(
            "keepPath", .boolean, default: false, parts: .refused,
            "Look up the whole path below root, including the route's own path."
        )
    }

    private static var followLinks: SchemaField<Bool> {
        .optional(
            "followLinks", .boolean, default: false, parts: .refused,
            "Follow symbolic links out of root, to anywhere within fileRoots."
        )
    }

    private static var ignoreHtaccess: SchemaField<Bool> {
        .optional(
            "ignoreHtaccess", .boolean, default: false, parts: .refused,
            "Also serve directories that an .htaccess protects."
        )
    }

    private static var sendPHPSources: SchemaField<Bool> {
        .optional(
            "sendPHPSources", .boolean, default: false, parts: .refused,
            "Without an upstream: also send files such as a.php and a.php.bak, which otherwise get 404."
        ).since(.sixth)
    }

    private static var types: SchemaField<[String: String]> {
        .optional(
            "types", .typesByExtension, default: [:], parts: .refused,
            "Content types by file extension, in addition to the built-in ones. \"*\" sets the type of all other files."
        ).example("{ gpx: \"application/gpx+xml\" }")
    }

    private static var precompressed: SchemaField<Bool> {
        .optional(
            "precompressed", .boolean, default: true, parts: .refused,
            "Serve NAME.br, NAME.zst or NAME.gz in place of NAME to clients that accept the encoding."
        ).example("false")
    }
}

extension InheritableRouteSettings {
    /// The route keys that have no effect on a route that serves files. `pathReadings` does have one, because a file
    /// system may ignore letter case.
    static let keysUnusedByFiles = backendOnlyKeys.subtracting(["pathReadings"]).union(["cache"])
}

extension Schema where Value == [String: String] {
    fileprivate static var typesByExtension: Schema {
        Schema<[SchemaDictionaryEntry<String>]>.entries(of: .contentType, maximumCount: 256) {
            text throws(SchemaValueError) in
            let isExtension = text.utf8.allSatisfy { $0.isASCIILetterOrDigit || "-_+".utf8.contains($0) }
            guard text == RouteFiles.otherTypesKey || isExtension && 1...64 ~= text.utf8.count else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is not a file extension",
                    hint: "use what follows the last dot of the name, as in { gpx: \"application/gpx+xml\" }")
            }
        }.rule(
            { entries in Set(entries.map { $0.key.lowercased() }).count == entries.count },
            message: "two extensions differ only in letter case, which is ignored", hint: "remove one of them"
        ).map(write: { _ in "{}" }) { Dictionary($0.map { ($0.key.lowercased(), $0.value) }) { first, _ in first } }
    }
}

extension Schema where Value == String {
    /// The schema of an absolute path, from which it removes repeated and trailing slashes.
    static var absoluteDirectory: Schema {
        let expected = "an absolute path such as \"/srv/app\""
        return text(expected, kind: .filePath) { text throws(SchemaValueError) in
            guard text.utf8.first == .slash, let names = names(in: text), !names.contains("."), !names.contains("..")
            else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is not an absolute path without . and ..", hint: "use \(expected)")
            }
            return "/" + names.joined(separator: "/")
        }
    }

    fileprivate static var fileName: Schema {
        pathBelowRoot.rule(
            { !$0.utf8.contains(.slash) }, message: "names a file in another directory",
            hint: "use a name such as \"index.html\"")
    }

    /// The schema of the path of a file that may be served, from which it removes the leading slash.
    static var pathBelowRoot: Schema {
        let expected = "a file below root, such as \"index.html\""
        return text(expected) { text throws(SchemaValueError) in
            guard let names = names(in: text), !names.isEmpty, text.utf8.last != .slash else {
                throw SchemaValueError(message: "\(quoted(text)) does not name a file", hint: "use \(expected)")
            }
            if names.contains(where: { Array($0.utf8).withUnsafeBytes { RouteFiles.isHidden($0[...]) } }) {
                throw SchemaValueError(
                    message: "\(quoted(text)) has a name that starts with a dot, and those are never served",
                    hint: "use \(expected)")
            }
            return names.joined(separator: "/")
        }.withoutPlaceholders
    }

    fileprivate var withoutPlaceholders: Schema {
        rule(
            { !$0.utf8.drop { $0 != UInt8(ascii: "{") }.contains(UInt8(ascii: "}")) },
            message: "has a placeholder, which is not replaced in the paths of files",
            hint: "write a route for each directory, or let the rest of the request's path name it")
    }

    /// Splits a path at its slashes. Returns nil if it is too long or has a control character.
    private static func names(in path: String) -> [String]? {
        guard path.utf8.count <= 1024, path.utf8.allSatisfy({ $0 >= .space }) else { return nil }
        return path.utf8.split(separator: .slash).map { String(decoding: $0, as: UTF8.self) }
    }
}
