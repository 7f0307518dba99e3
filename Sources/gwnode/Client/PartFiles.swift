import Configuration
import Model
import Node

/// Parts that are checked without a cluster, with their main file if the command line names it.
struct PartFiles {
    private let parts: [ExpandedFile]
    private let main: ExpandedFile?
    /// The name that `--part` gives the only part.
    private let name: String?

    init(_ files: [ExpandedFile], part name: String?) throws(CommandError) {
        let mains: [ExpandedFile] = files.filter { ConfigurationFileArguments.isMainFile($0.bytes) }
        parts = files.filter { file in !mains.contains { $0.path == file.path } }
        (main, self.name) = (mains.first, name)
        if name != nil, parts.count != 1 || mains.count > 1 {
            throw CommandError(.usage, "--part needs one file without listeners, and optionally the main file")
        }
    }

    var lacksMainFile: Bool { main == nil }

    /// Returns the main file and then the parts. A missing main file is assumed to have nothing but these listeners.
    func named(assumingListeners listeners: String) throws(CommandError) -> [ConfigurationFile] {
        let mainBytes: [UInt8] = main?.bytes ?? Array("{ listeners: [\(listeners)], routes: [] }".utf8)
        var files: [ConfigurationFile] = [
            try ConfigurationFileArguments.file(mainBytes, at: main?.path ?? "", name: PartName.main)
        ]
        let confinements: [String: ReferenceConfinement] = ReferenceConfinement.byPart(inMainFile: mainBytes)
        for part in parts {
            let name: String = name ?? ConfigurationFileArguments.partName(of: part.path)
            guard !files.contains(where: { $0.name == name }) else {
                throw CommandError(.failure, "\(part.path): another file is called \(name) too; rename one")
            }
            try part.checkReferences(confinements[name])
            files.append(try ConfigurationFileArguments.file(part.bytes, at: part.path, name: name))
        }
        if name == nil { try FileOwnership(files).refuseStrayFiles(mainFileInForce: []) }
        return files
    }
}
