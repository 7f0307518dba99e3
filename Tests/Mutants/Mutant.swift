/// A classic bug, as a change of the source of core or storage. `mutated` says `MUTANT` where the bug is to be switched on.
struct Mutant {
    var name: String
    /// Where it was seen, or which rule it breaks.
    var source: String
    /// In Sources/Raft or Sources/VirtualIP, in any of their folders.
    var file: String
    var original: String
    var mutated: String
    /// Where the hunt begins: for a bug that takes seconds to find, a seed that found it. Should that not find it any more,
    /// the following ones have to.
    var firstSeed: UInt64 = 1
}
