/// The names of the files that make up a configuration, and of what they define.
///
/// A part's upstreams, rate limits and routes are called `PART/NAME`. No name in a file can contain a slash, so one
/// file cannot refer to what a part defines, or share counters with it.
package enum PartName {
    /// The name under which commands and the admin API address the main file.
    package static let main = "main"

    package static func qualified(_ name: String, in part: String) -> String { "\(part)/\(name)" }

    /// Returns the name of the file that defines an upstream, a rate limit or a route label.
    package static func owner(of name: String) -> String {
        // In the main file, a slash occurs only after the colon of a URL or socket, or after the space in a label.
        guard let end = name.utf8.firstIndex(where: { $0 == 0x2f || $0 == 0x3a || $0 == 0x20 }), name.utf8[end] == 0x2f
        else { return main }
        return String(name[..<end])
    }

    /// Returns a name as it is written in `part`.
    package static func unqualified(_ name: String, in part: String) -> String {
        name.hasPrefix(part + "/") ? String(name.dropFirst(part.count + 1)) : name
    }

    /// Orders file names alphabetically, with the main file first.
    package static func areInOrder(_ one: String, _ other: String) -> Bool {
        other != main && (one == main || one < other)
    }
}
