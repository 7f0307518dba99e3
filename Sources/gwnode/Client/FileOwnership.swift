import Admin
import Configuration
import HTTP
import Model
import Node
import Posix

/// Keeps a team's file from passing as the main file or as another part, where a command names files after their paths.
struct FileOwnership {
    private let files: [ConfigurationFile]
    private let client: ClusterAdminClient
    /// The given main file, unless it is in force already.
    private let newMainFile: ConfigurationFile?
    private let grantedNow: Set<String>
    private let granted: Set<String>
    private let directoriesNow: GrantedDirectories
    private let directories: GrantedDirectories

    /// The grants in force count too, because a team may have written the given main file. A new cluster has none, and any
    /// other failure to read them recurs in the command itself.
    init(_ files: [ConfigurationFile], _ client: ClusterAdminClient) {
        let inForce: [UInt8] = (try? client.send(.get("/v1/config", [], .stale)))?.body ?? []
        let given: ConfigurationFile? = files.first {
            $0.name == PartName.main && !$0.source.utf8.elementsEqual(inForce)
        }
        let old: [String: ReferenceConfinement] = ReferenceConfinement.byPart(inMainFile: inForce)
        let new: [String: ReferenceConfinement] =
            given.map { ReferenceConfinement.byPart(inMainFile: Array($0.source.utf8)) } ?? old
        let workingDirectory: String = (try? canonicalPath(".")) ?? ""
        self.files = files
        self.client = client
        newMainFile = given
        grantedNow = Set(old.keys)
        granted = Set(old.keys).union(new.keys)
        directoriesNow = GrantedDirectories(old.compactMapValues(\.directory), workingDirectory: workingDirectory)
        directories = GrantedDirectories(new.compactMapValues(\.directory), workingDirectory: workingDirectory)
    }

    func refuseStrayFiles() throws(CommandError) {
        if granted.isEmpty { return }
        if let newMainFile { try directoriesNow.check(newMainFile) }
        for file in files { try directories.check(file) }
        try check(of: granted, beyond: directories).refuseStrayFiles(known: Set(try client.parts().parts.map(\.name)))
    }

    /// Treats it as a harmful change if the paths leave open who has written a file.
    func confirm(with approval: ChangeApproval) throws(CommandError) {
        let advice: String = "give each team a directory of its own in parts[].directory"
        if let main = files.first(where: { $0.name == PartName.main }) {
            let name: String = ConfigurationFileArguments.partName(of: main.displayName)
            guard !grantedNow.contains(name) else {
                throw CommandError(
                    .failure,
                    "\(main.displayName) would replace the main file, but is named after the part \(name); "
                        + "use --part \(name), or rename it if it is the main file")
            }
            if newMainFile != nil, let doubt = check(of: grantedNow, beyond: directoriesNow).doubtAboutMainFile() {
                try approval.approve(
                    despite: "\(doubt); if it is yours, apply it alone with --part main, or \(advice)",
                    as: "Replace the main file")
            }
        }
        let doubt: String? =
            check(of: granted, beyond: directories).doubtAboutParts()
            ?? directoriesNow.doubtAboutWorkingDirectory(files, granted: grantedNow) { (try? fileStatus($0)) != nil }
        if let doubt {
            try approval.approve(despite: "\(doubt); \(advice)", as: "Apply it")
        }
    }

    private func check(of parts: Set<String>, beyond named: GrantedDirectories) -> TeamDirectoryCheck {
        TeamDirectoryCheck(files, granted: parts, withDirectory: named.parts)
    }
}
