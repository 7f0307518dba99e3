/// A route of a part, all of whose requests for a path go to a route with `everyHost`.
package struct DisplacedRoute: Hashable, Sendable, CustomStringConvertible {
    package static let hint: String = "use another path, or have that route list its hosts"

    package let part: String
    package let label: String
    let path: String
    /// The name of the file that has the route with `everyHost`.
    let owner: String

    package var description: String { "route \(label) loses \(path) to a route with everyHost in another file" }
}
