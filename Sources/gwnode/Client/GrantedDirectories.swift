import Configuration
import Model
import Node
import Posix

/// The directories that grants name. A file in one of them can only be a part that has this directory.
package struct GrantedDirectories {
    private let byPart: [String: String]
    private let workingDirectory: String

    package init(_ byPart: [String: String], workingDirectory: String) {
        self.byPart = byPart
        self.workingDirectory = workingDirectory
    }

    var parts: Set<String> { Set(byPart.keys) }

    package func check(_ file: ConfigurationFile) throws(CommandError) {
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

    /// Returns why a file might be a team's, if the command runs in a directory that is named after one of `granted` and
    /// holds that part's file, or is next to the directory of another part.
    package func doubtAboutWorkingDirectory(
        _ files: [ConfigurationFile], granted: Set<String>, exists: (String) -> Bool
    ) -> String? {
        let components: [Substring] = workingDirectory.split(separator: "/")
        let names: [Substring] = granted.map { part in byPart[part]?.split(separator: "/").last ?? part[...] }
        for (depth, team) in components.enumerated() where granted.subtracting(parts).contains(String(team)) {
            let parent: String = components[..<depth].map { "/\($0)" }.joined()
            let holdsPart: Bool = files.contains {
                $0.name == team && directory(of: $0.displayName)[...] == components[...depth]
            }
            guard
                holdsPart || exists("\(parent)/\(team)/\(team).json5")
                    || names.contains(where: { $0 != team && exists("\(parent)/\($0)") })
            else { continue }
            let stray: ConfigurationFile? = files.first {
                $0.name != team && directory(of: $0.displayName).starts(with: components[...depth])
            }
            return stray.map { "\($0.displayName) is in the directory of the part \(team), but outside its grant" }
        }
        return nil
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
