/// Finds the known word that a misspelled word most likely means.
package enum SpellingCorrector {
    /// Returns the candidate closest to `word`, or nil if none is close enough. One edit is allowed for every three
    /// characters, and one for shorter words.
    package static func closest(to word: String, among candidates: some Sequence<String>) -> String? {
        let word = Array(word.lowercased().unicodeScalars.prefix(maximumLength))
        let allowed = min(max(1, word.count / 3), word.count - 1)
        var best: (candidate: String, distance: Int)?
        for candidate in candidates {
            let letters = Array(candidate.lowercased().unicodeScalars.prefix(maximumLength))
            guard abs(letters.count - word.count) <= allowed else { continue }
            let distance = distance(word, letters)
            if distance <= allowed && distance < best?.distance ?? .max { best = (candidate, distance) }
        }
        return best?.candidate
    }

    /// The number of leading characters of a word that are compared when looking for a spelling suggestion.
    private static let maximumLength = 64

    /// Returns the optimal string alignment distance: the number of insertions, deletions, substitutions and adjacent
    /// transpositions that turn one word into the other.
    private static func distance(_ one: [Unicode.Scalar], _ two: [Unicode.Scalar]) -> Int {
        var beforePrevious: [Int] = []
        var previous = Array(0...two.count)
        for i in one.indices {
            var current = [i + 1]
            for j in two.indices {
                let replaced = previous[j] + (one[i] == two[j] ? 0 : 1)
                var best = min(replaced, previous[j + 1] + 1, current[j] + 1)
                if i > 0, j > 0, one[i] == two[j - 1], one[i - 1] == two[j] {
                    best = min(best, beforePrevious[j - 1] + 1)
                }
                current.append(best)
            }
            (beforePrevious, previous) = (previous, current)
        }
        return previous[two.count]
    }
}
