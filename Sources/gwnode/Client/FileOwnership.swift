import Admin
import Configuration
import HTTP
import Model
import Node
import Posix

/// Keeps a team's file from passing as the main file or as another part, where a command names files after their paths.
/// Commands that only read need this too, because they print what the references of a trusted file expand to.
package struct FileOwnership {
    private static let mainFileName: String = "gateway.json5"

    private let files: [ConfigurationFile]
    private let workingDirectory: String

    package init(_ files: [ConfigurationFile], workingDirectory: String = (try? canonicalPath(".")) ?? "") {
        self.files = files
        self.workingDirectory = workingDirectory
    }

    /// A new cluster has no main file, and any other failure to read it recurs in the command itself.
    func refuseStrayFiles(_ client: ClusterAdminClient) throws(CommandError) {
        try refuseStrayFiles(mainFileInForce: (try? client.send(.get("/v1/config", [], .stale)))?.body ?? [])
    }

    /// The given main file answers to the grants in force, because a team may have written it. The parts answer to the
    /// grants that will be in force with them.
    package func refuseStrayFiles(mainFileInForce: [UInt8]) throws(CommandError) {
        var grants: [String: ReferenceConfinement] = ReferenceConfinement.byPart(inMainFile: mainFileInForce)
        if let main = files.first(where: { $0.name == PartName.main }) {
            if !grants.isEmpty { try checkName(ofMain: main) }
            try checkPlaces(of: [main], under: grants)
            grants = ReferenceConfinement.byPart(inMainFile: Array(main.source.utf8))
        }
        try checkPlaces(of: files.filter { $0.name != PartName.main }, under: grants)
    }

    private func checkName(ofMain main: ConfigurationFile) throws(CommandError) {
        if main.displayName.split(separator: "/").last == Self.mainFileName[...] { return }
        throw CommandError(
            .failure,
            "\(main.displayName) would replace the main file, which has grants; give a part with --part NAME, and the "
                + "main file with --part main or the name \(Self.mainFileName)")
    }

    private func checkPlaces(of checked: [ConfigurationFile], under grants: [String: ReferenceConfinement])
        throws(CommandError)
    {
        let directories: GrantedDirectories = GrantedDirectories(
            grants.compactMapValues(\.directory), workingDirectory: workingDirectory)
        for file in checked { try directories.check(file) }
        // A grant without a directory leaves open which of the subdirectories is its team's.
        guard let unplaced = grants.filter({ $0.value.directory == nil }).keys.min() else { return }
        for file in checked where grants[file.name] == nil && directories.isInSubdirectory(file, among: files) {
            let role: String = file.name == PartName.main ? "the main file" : "a part without a grant"
            throw CommandError(
                .failure,
                "\(file.displayName) would be trusted as \(role), but may be in the directory of the part "
                    + "\(printable(unplaced)); set parts[].directory in every grant, or use the file alone with "
                    + "--part \(file.name)")
        }
    }
}
