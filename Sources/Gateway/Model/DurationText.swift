import Posix

private let durationUnits: [(name: String, length: Nanoseconds)] = [
    ("h", .seconds(3600)), ("m", .seconds(60)), ("s", .seconds(1)), ("ms", .milliseconds(1)),
]

/// Formats the duration in the largest unit that divides it evenly, and zero as `0s`.
package func durationText(_ duration: Nanoseconds) -> String {
    if duration == .zero { return "0s" }
    let unit = durationUnits.first { duration.count % $0.length.count == 0 } ?? durationUnits[durationUnits.count - 1]
    return "\(duration.count / unit.length.count)\(unit.name)"
}

/// Parses a duration such as `500ms`, `1.5s`, `2 min` or `1h30m`. Returns nil for any other text, for fractions of a
/// millisecond and on overflow.
package func parseDuration(_ text: String) -> Nanoseconds? {
    var rest = text[...]
    var total: UInt64 = 0
    var previousUnit = UInt64.max
    repeat {
        guard let part = QuantityText(consuming: &rest), let unit = milliseconds(per: part.unit), unit < previousUnit,
            let (count, isExact) = part.multiplied(by: unit), isExact,
            count <= UInt64.max / Nanoseconds.milliseconds(1).count - total
        else { return nil }
        total += count
        previousUnit = unit
    } while !rest.isEmpty
    return Nanoseconds(total * Nanoseconds.milliseconds(1).count)
}

private func milliseconds(per unit: Substring) -> UInt64? {
    // A capital M is a month in nginx and systemd, but a minute elsewhere.
    if unit == "M" { return nil }
    return switch unit.lowercased() {
    case "ms", "msec", "millisecond", "milliseconds": 1
    case "s", "sec", "secs", "second", "seconds": 1000
    case "m", "min", "mins", "minute", "minutes": 60_000
    case "h", "hr", "hrs", "hour", "hours": 3_600_000
    case "d", "day", "days": 86_400_000
    case "w", "week", "weeks": 7 * 86_400_000
    case "y", "year", "years": 365 * 86_400_000
    default: nil
    }
}
