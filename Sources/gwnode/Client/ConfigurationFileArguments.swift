import Admin
import Configuration
import HTTP
import Model
import Node
import Posix

/// The gateway files that a command line names: a main file, parts, or both.
struct ConfigurationFileArguments {
    let paths: [String]
    /// The name that `--part` gives the only file.
    let part: String?

    init(_ paths: [String], _ arguments: ParsedArguments) throws(UsageError) {
        if arguments.has("--part"), paths.count > 1 {
            throw UsageError("--part takes one file; several files are named after themselves")
        }
        (self.paths, part) = (paths, try arguments.part())
    }

    init(paths: [String]) { (self.paths, part) = (paths, nil) }

    init(path: String, part: String?) { (paths, self.part) = ([path], part) }

    /// Reads the files and names them. A single file is the main file unless `part` is set. Among several, the main
    /// file is the one with listeners, and each other one is the part that is called like the file.
    func read(for client: ClusterAdminClient) throws(CommandError) -> [ConfigurationFile] {
        let expanded = try paths.map(ExpandedFile.init(reading:))
        let files = try named(expanded)
        if part == nil { try FileOwnership(files).refuseStrayFiles(client) }
        try checkReferences(of: files, in: expanded, mainFileInForce: client.mainFileUnlessForbidden)
        return files
    }

    /// Reads a whole configuration, which must include the main file.
    func readWithoutCluster() throws(CommandError) -> [ConfigurationFile] {
        let expanded: [ExpandedFile] = try paths.map(ExpandedFile.init(reading:))
        guard expanded.contains(where: { Self.isMainFile($0.bytes) }) else {
            throw CommandError(
                .failure, "none of these files has listeners; add the main file, such as gateway.json5, or --part NAME")
        }
        let files: [ConfigurationFile] = try named(expanded)
        try FileOwnership(files).refuseStrayFiles(mainFileInForce: [])
        try checkReferences(of: files, in: expanded) { nil }
        return files
    }

    private func checkReferences(
        of files: [ConfigurationFile], in expanded: [ExpandedFile], mainFileInForce: () throws(CommandError) -> [UInt8]?
    ) throws(CommandError) {
        let parts = zip(files.map(\.name), expanded).filter { name, file in name != PartName.main && file.hasReferences
        }
        if parts.isEmpty { return }
        let given = files.first { $0.name == PartName.main }
        let main = if let given { Optional(Array(given.source.utf8)) } else { try mainFileInForce() }
        let confinements = main.map(ReferenceConfinement.byPart(inMainFile:))
        for (name, file) in parts {
            // Only a part's own token cannot read the main file.
            try file.checkReferences(confinements == nil ? .ownEnvironment : confinements?[name])
        }
    }

    private func named(_ expanded: [ExpandedFile]) throws(CommandError) -> [ConfigurationFile] {
        var files: [ConfigurationFile] = []
        for (path, bytes) in zip(paths, expanded.map(\.bytes)) {
            try CommandLineFileIO.require(.gateway, of: bytes, at: path)
            let isMain = paths.count == 1 || Self.isMainFile(bytes)
            let file = try Self.file(bytes, at: path, name: part ?? (isMain ? PartName.main : Self.partName(of: path)))
            if part == nil, !isMain, file.name == PartName.main {
                throw CommandError(.failure, "\(path) has no listeners, but its name stands for the main file")
            }
            if let other = files.first(where: { $0.name == file.name }) {
                let what = isMain ? "main files, because both have listeners" : "the part \(file.name)"
                throw CommandError(
                    .failure, "\(other.displayName) and \(file.displayName) are both \(what); use only one")
            }
            files.append(file)
        }
        return files
    }

    static func file(_ bytes: [UInt8], at path: String, name: String) throws(CommandError) -> ConfigurationFile {
        guard Schema<String>.isName(name) else {
            throw CommandError(
                .failure, "\(path) does not give the name of a part; rename it, or use it alone with --part NAME")
        }
        guard let source = String(validating: bytes, as: UTF8.self) else {
            throw CommandError(
                .failure, "\(CommandLineFileIO.displayName(of: path)) is not UTF-8; save it as UTF-8 text")
        }
        return ConfigurationFile(
            name: name, source: source, displayName: path == CommandLineFileIO.standardStream ? "stdin" : path)
    }

    static func isMainFile(_ bytes: [UInt8]) -> Bool {
        let root = try? JSON5Parser.parse(bytes)
        return ["listeners", "acme", "certificates", "virtualAddresses"].contains { root?.member($0) != nil }
    }

    /// Returns the name of a file without its directory and extension.
    static func partName(of path: String) -> String {
        let name = path.split(separator: "/").last ?? ""
        return String(name[..<(name.lastIndex(of: ".") ?? name.endIndex)])
    }
}

extension FilesDocument {
    init(_ files: [ConfigurationFile]) {
        self.init(files: files.map { File(part: $0.name, name: $0.displayName, text: $0.source) })
    }
}

extension ClusterAdminClient {
    /// Returns the query that selects a part, or an empty one for nil.
    func query(selecting part: String?) -> [String] {
        part.map { part in ["part=\(PercentEncoding.encode(part))"] } ?? []
    }

    fileprivate func mainFileUnlessForbidden() throws(CommandError) -> [UInt8]? {
        let forbidden = 403
        let response = try send(.get("/v1/config", [], .linearizable), accepting: forbidden)
        return response.status == forbidden ? nil : response.body
    }

    /// Returns the parts in force, by the node's local state unless `consistency` says otherwise.
    func parts(_ query: [String] = [], _ consistency: AdminServices.Consistency = .stale) throws(CommandError)
        -> PartsDocument
    {
        do {
            return try send(expecting: PartsDocument.self, .get("/v1/config/parts", query, consistency))
        } catch {
            guard error.rejection == .noSuchPath else { throw error }
            throw CommandError(.failure, "this node's version of gwnode has no parts; upgrade all nodes first")
        }
    }
}
