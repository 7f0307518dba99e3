/// A classic bug, expressed as a change of the sources. In `mutated`, `MUTANT` stands for the condition that enables the bug.
struct Mutant {
    var name: String
    /// The place where the bug was seen, or the rule that it breaks.
    var source: String
    /// The name of a file below Sources, with as many of its folders as make it unique.
    var file: String
    var original: String
    var mutated: String
    /// The first seed to try. For a bug that takes seconds to find, this is a seed that has found it. If that seed
    /// stops finding the bug, one of the following seeds must.
    var firstSeed: UInt64 = 1
    /// The function of `Hunt` that runs a written scenario, for a bug that random faults rarely show.
    var scenario: String?

    func changes(_ path: String) -> Bool { path.hasSuffix("/" + file) }
}
