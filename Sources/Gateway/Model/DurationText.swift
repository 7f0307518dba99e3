import Posix

package let durationUnits: [(name: String, length: Nanoseconds)] = [
    ("h", .seconds(3600)), ("m", .seconds(60)), ("s", .seconds(1)), ("ms", .milliseconds(1)),
]

/// Formats the duration in the largest unit that divides it evenly, and zero as `0s`.
package func durationText(_ duration: Nanoseconds) -> String {
    if duration == .zero { return "0s" }
    let unit = durationUnits.first { duration.count % $0.length.count == 0 } ?? durationUnits[durationUnits.count - 1]
    return "\(duration.count / unit.length.count)\(unit.name)"
}
