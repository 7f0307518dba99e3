import Configuration
import Model
import Node
import Posix

/// Finds files that a pattern such as `teams/*/*.json5` has picked up from a team's directory, where the grant does not
/// name that directory. Under another name than the part's, they would escape its grant.
package struct TeamDirectoryCheck {
    private let files: [(file: ConfigurationFile, directory: [Substring])]
    private let granted: Set<String>
    /// The parts whose grants name no directory.
    private let inferred: Set<String>
    private let exists: (String) -> Bool

    package init(
        _ files: [ConfigurationFile], granted: Set<String>, withDirectory named: Set<String> = [],
        exists: @escaping (String) -> Bool = { (try? fileStatus($0)) != nil }
    ) {
        self.files = files.map { file in
            (file, file.displayName.split(separator: "/").dropLast().filter { $0 != "." })
        }
        self.granted = granted
        inferred = granted.subtracting(named)
        self.exists = exists
    }

    /// - Parameter known: The parts that the operator has accepted before.
    package func refuseStrayFiles(known: Set<String>) throws(CommandError) {
        for (file, directory) in files where inferred.contains(file.name) || !granted.contains(file.name) {
            guard let owner = otherOwner(of: file, in: directory, isKnown: known.contains(file.name)) else { continue }
            throw CommandError(
                .failure,
                "\(file.displayName) is in the directory of the part \(owner), but outside its grant; if you trust it, "
                    + "move it, or use the file alone with --part \(file.name)")
        }
    }

    /// Returns why the main file might be a team's, if the paths do not rule that out.
    package func doubtAboutMainFile() -> String? {
        guard !inferred.isEmpty, let main = files.first(where: { $0.file.name == PartName.main }) else { return nil }
        let subject: String = "\(main.file.displayName) replaces the main file, but"
        if main.directory.allSatisfy({ $0 == ".." }) { return nil }
        if let team = possibleTeam { return "\(subject) its directory is named after the part \(team)" }
        // A pattern matches paths of one depth. A part that is higher up stems from another argument, or from `**`.
        let peer = files.first {
            granted.contains($0.file.name) && !$0.directory.isEmpty && $0.directory.count <= main.directory.count
        }
        return peer.map { "\(subject) a pattern for teams' files could match it along with \($0.file.displayName)" }
    }

    /// Returns why a part might be another team's, if the teams have directories and it is not in its own.
    package func doubtAboutParts() -> String? {
        let parts = files.filter { granted.contains($0.file.name) }
        let haveDirectories: Bool = Set(parts.map(\.directory)).count > 1
        for (file, directory) in parts
        where inferred.contains(file.name) && !directory.isEmpty && !hasMainFile(directory) {
            let depth: Int? =
                teamDepth(of: file, in: directory)
                ?? directory.indices.suffix(1).first { granted.contains(String(directory[$0])) }
            let isForeign: Bool = depth.map { directory[$0] != file.name } ?? haveDirectories
            if isForeign {
                return "\(file.displayName) sets the part \(file.name), but may be in another team's directory"
            }
        }
        return nil
    }

    /// The part after which the only directory of all files is named. That may be a project's directory, or the team's.
    private var possibleTeam: String? {
        guard let directory = files.first?.directory, files.allSatisfy({ $0.directory == directory }) else {
            return nil
        }
        return directory.suffix(files.count > 1 ? 2 : 1).map { String($0) }.first(where: inferred.contains)
    }

    private func otherOwner(of file: ConfigurationFile, in directory: [Substring], isKnown: Bool) -> String? {
        guard let depth = teamDepth(of: file, in: directory) else {
            return isKnown || granted.contains(file.name) || hasMainFile(directory) ? nil : soleTeam(in: directory)
        }
        let team: String = String(directory[depth])
        guard granted.contains(file.name) else { return team }
        // A team may have several parts, but none that has a directory of its own.
        return file.name != team && hasDirectory(file.name, in: directory[..<depth], of: file) ? team : nil
    }

    private func hasDirectory(_ part: String, in parent: ArraySlice<Substring>, of file: ConfigurationFile) -> Bool {
        let components: [String] = parent.map { String($0) } + [part]
        return exists((file.displayName.hasPrefix("/") ? "/" : "") + components.joined(separator: "/"))
    }

    /// Returns the position of the outermost directory that is named after a part. A project may have such a name too, so
    /// a directory above all files counts only beside that of another part.
    private func teamDepth(of file: ConfigurationFile, in directory: [Substring]) -> Int? {
        directory.indices.first { depth in
            let name: String = String(directory[depth])
            guard inferred.contains(name) else { return false }
            let isShared: Bool = files.allSatisfy { $0.directory.starts(with: directory[...depth]) }
            return !isShared
                || granted.contains { part in part != name && hasDirectory(part, in: directory[..<depth], of: file) }
        }
    }

    private func hasMainFile(_ directory: [Substring]) -> Bool {
        files.contains { $0.file.name == PartName.main && $0.directory == directory }
    }

    /// A directory that holds all parts belongs to no team.
    private func soleTeam(in directory: [Substring]) -> String? {
        let parts = files.filter { $0.file.name != PartName.main }
        let neighbours: [String] = parts.filter { $0.directory == directory }.map(\.file.name)
        let teams: [String] = neighbours.filter(granted.contains)
        return teams.count == 1 && neighbours.count < parts.count ? teams[0] : nil
    }
}
