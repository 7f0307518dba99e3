import Configuration
import Model
import Node
import Posix

/// The directories that grants name. A file in one of them can only be a part that has this directory.
struct GrantedDirectories {
    private let byPart: [String: String]
    private let workingDirectory: String

    init(_ byPart: [String: String], workingDirectory: String) {
        self.byPart = byPart
        self.workingDirectory = workingDirectory
    }

    func check(_ file: ConfigurationFile) throws(CommandError) {
        let location: [Substring] = directory(of: file.displayName)
        let own: [Substring]? = byPart[file.name]?.split(separator: "/")
        let advice: String = "if you trust it, use the file alone with --part \(file.name)"
        // Every match counts, because a team can recreate another's path inside its own directory.
        for (part, directory) in byPart.sorted(by: { $0.key < $1.key }) {
            let components: [Substring] = directory.split(separator: "/")
            let isInside: Bool = location.indices.contains { location[$0...].starts(with: components) }
            if isInside, file.name == PartName.main {
                throw CommandError(
                    .failure,
                    "\(file.displayName) would replace the main file, but is in the directory of the part \(part); "
                        + "give a part with --part NAME, and keep the main file outside \(printable(directory))")
            }
            if isInside, components != own {
                throw CommandError(
                    .failure,
                    "\(file.displayName) is in the directory of the part \(part), but outside its grant; \(advice)")
            }
            if !isInside, part == file.name {
                throw CommandError(
                    .failure,
                    "\(file.displayName) is not in \(printable(directory)), the directory of the part \(part); \(advice)"
                )
            }
        }
    }

    /// Whether the file's path leads into a directory, either from the working directory or from the one that all the
    /// files share. A pattern such as `teams/*/*.json5` matches only such paths.
    func isInSubdirectory(_ file: ConfigurationFile, among files: [ConfigurationFile]) -> Bool {
        let path: String = file.displayName
        let descends: Bool = path.split(separator: "/").dropLast().contains { $0 != "." && $0 != ".." }
        if descends, !path.hasPrefix("/") { return true }
        let location: [Substring] = directory(of: path)
        return !files.allSatisfy { directory(of: $0.displayName).starts(with: location) }
    }

    /// Links are not resolved, because a team could point one out of its directory.
    private func directory(of path: String) -> [Substring] {
        let absolute: String = path.hasPrefix("/") ? path : "\(workingDirectory)/\(path)"
        var components: [Substring] = []
        for component in absolute.split(separator: "/").dropLast() where component != "." {
            if component == ".." { _ = components.popLast() } else { components.append(component) }
        }
        return components
    }
}
