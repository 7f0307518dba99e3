/// Builds the hint for an unknown name: the closest known name, or a list of the known names.
package enum NameSuggestion {
    package static func text(for name: String, among known: [String]) -> String {
        if let closest = SpellingCorrector.closest(to: name, among: known) { return "did you mean \(closest)?" }
        let listed = known.prefix(8).joined(separator: ", ") + (known.count > 8 ? ", …" : "")
        return known.isEmpty ? "there are none yet" : "there are \(listed)"
    }
}
