/// The changes that a route makes to request or response headers. Ignoring case, a name appears in only one list, and
/// at most once in `set` or `remove`.
package struct HeaderEdits: Hashable, Sendable {
    /// The headers to set, replacing all existing headers with the same name.
    package var set: [HeaderLine]
    /// The headers to add alongside any existing headers with the same name.
    package var add: [HeaderLine]
    package var remove: [String]
    /// The identity headers that this route accepts from clients. They would otherwise be stripped, because the auth
    /// providers of other routes set them.
    package var keep: [String]
    /// Further edits for responses with certain statuses, with the narrowest range first.
    package var byStatus: [StatusHeaderEdits] = []

    package init(set: [HeaderLine] = [], add: [HeaderLine] = [], remove: [String] = [], keep: [String] = []) {
        self.set = set
        self.add = add
        self.remove = remove
        self.keep = keep
    }

    package func keeps(_ name: String) -> Bool { keep.contains { $0.lowercased() == name.lowercased() } }

    package static let none = HeaderEdits()

    package var lines: [HeaderLine] { self.set + add }

    /// The maximum total size of a route's header edits. More would not fit in the buffers in which heads are written.
    package static let maximumBytes = 8192

    package var byteCount: Int {
        lines.reduce(0) { sum, line in line.value.texts.reduce(sum + line.name.utf8.count + 4) { $0 + $1.utf8.count } }
    }

    /// The lines that are added for any status.
    package var allLines: [HeaderLine] { lines + byStatus.flatMap(\.edits.lines) }

    /// The entries of `remove` that end with an asterisk, without it.
    package var removedPrefixes: [String] {
        remove.filter { $0.count > 1 && $0.hasSuffix("*") }.map { String($0.dropLast()) }
    }

    /// The lowercase names of the headers that are set, added or removed.
    package var editedNames: [String] { (lines.map(\.name) + remove).map { $0.lowercased() } }

    /// Returns the edits without the lines that `isOmitted` selects.
    package func omitting(_ isOmitted: (HeaderLine) -> Bool) -> HeaderEdits {
        HeaderEdits(set: self.set.filter { !isOmitted($0) }, add: add.filter { !isOmitted($0) }, remove: remove)
    }

    /// Returns these edits combined with `overrides`, which win for the headers that both name.
    package func overridden(by overrides: HeaderEdits) -> HeaderEdits {
        let names = Set(overrides.editedNames)
        let kept = omitting { names.contains($0.name.lowercased()) }
        return HeaderEdits(
            set: kept.set + overrides.set, add: kept.add + overrides.add,
            remove: remove.filter { !names.contains($0.lowercased()) } + overrides.remove)
    }
}

package struct StatusHeaderEdits: Hashable, Sendable {
    package var statuses: ClosedRange<Int>
    package var edits: HeaderEdits

    package init(statuses: ClosedRange<Int>, edits: HeaderEdits) {
        self.statuses = statuses
        self.edits = edits
    }
}

package struct HeaderLine: Hashable, Sendable {
    package var name: String
    package var value: Template

    package init(name: String, value: Template) {
        self.name = name
        self.value = value
    }
}

extension HeaderLine {
    package static func isAllowedInValue(_ text: String) -> Bool {
        text.utf8.first != 0x20 && text.utf8.last != 0x20 && text.utf8.allSatisfy { 0x20...0x7e ~= $0 }
    }

    /// Whether the header describes one particular response, and so would be wrong on an error page or a redirect.
    package var describesContent: Bool { Self.contentNames.contains(name.lowercased()) }

    /// Whether the header lets browsers or caches reuse a response without asking again.
    package var grantsLifetime: Bool {
        let (name, text) = (name.lowercased(), value.texts.joined().lowercased())
        if name == "expires" { return text != "0" && text != "-1" && !text.contains("1970") }
        guard name.hasSuffix("cache-control") || name == "surrogate-control" else { return false }
        return text.split { $0 == "," || $0 == " " }.contains { directive in
            (directive.hasPrefix("max-age=") || directive.hasPrefix("s-maxage=")) && !directive.hasSuffix("=0")
        }
    }

    private static let contentNames: Set = [
        "content-type", "content-encoding", "content-language", "content-disposition", "content-range", "etag",
        "last-modified", "accept-ranges", "location", "retry-after",
    ]
}
