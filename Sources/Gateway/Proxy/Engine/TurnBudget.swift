/// Limits the work of an engine in one event loop turn, so that timers, commands and new events are never starved.
struct TurnBudget {
    private static let completions = 1024
    /// The maximum number of bytes of long bodies that one turn copies. Small requests are only noticed in the next
    /// turn, and would wait for milliseconds if the limit were higher.
    private static let bytes = 256 << 10

    private(set) var completed = 0
    private var moved = 0

    @inline(__always)
    var isLeft: Bool { completed < TurnBudget.completions && moved < TurnBudget.bytes }

    mutating func begin() { self = TurnBudget() }

    @inline(__always)
    mutating func take() { completed += 1 }

    @inline(__always)
    mutating func take(bytes: Int) { moved += bytes }
}
