import Model
import Posix

/// What `${NAME}` and `${file:PATH}` may read in a part that has a grant. The command that applies the part expands them
/// with its user's rights, and the team can read the result.
package struct ReferenceConfinement: Sendable {
    /// Nil if the environment is the team's own.
    private let variables: Set<String>?
    /// The directory that the grant names.
    package private(set) var directory: String?

    package static let ownEnvironment: ReferenceConfinement = ReferenceConfinement(variables: nil)

    /// Returns the confinement of each part that a main file has a grant for. The file need not be valid for this
    /// version, because the node may run a newer one.
    package static func byPart(inMainFile bytes: [UInt8]) -> [String: ReferenceConfinement] {
        var result: [String: ReferenceConfinement] = [:]
        for grant in (try? JSON5Parser.parse(bytes))?["parts"]?.listElements ?? [] {
            guard let name = grant["name"] else { continue }
            let variables = grant["variables"]?.listElements.compactMap(\.string) ?? []
            result[name.string ?? name.jsonText] = ReferenceConfinement(
                variables: Set(variables), directory: grant["directory"]?.string)
        }
        return result
    }

    func allows(variable name: String) -> Bool { variables?.contains(name) ?? true }

    /// Hidden files are excluded, because `.git` and `.env` are often beside the parts and hold credentials.
    func allows(file path: String, in partFile: String) throws(SystemError) -> Bool {
        // A part from standard input has no directory.
        guard (try? canonicalPath(partFile)) != nil else { return false }
        let directory = try canonicalPath(resolve(".", relativeTo: partFile)).split(separator: "/")
        let components = try canonicalPath(path).split(separator: "/")
        return components.starts(with: directory)
            && !components.dropFirst(directory.count).contains { $0.hasPrefix(".") }
    }
}
