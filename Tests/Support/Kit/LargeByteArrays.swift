import Glibc

/// Fast helpers for large byte arrays. Tests are compiled without optimisation, where looping over a megabyte takes
/// longer than proxying it.
extension [UInt8] {
    /// Repeats `unit` and truncates the result to `count` bytes.
    static func cycling(_ unit: [UInt8], count: Int) -> [UInt8] {
        precondition(!unit.isEmpty || count == 0)
        var bytes = unit
        while bytes.count < count { bytes = bytes + bytes }
        return Array(bytes[..<count])
    }

    /// Returns `count` bytes, each `step` greater than the previous one, wrapping around.
    static func counting(by step: Int, count: Int) -> [UInt8] {
        let unit: [UInt8] = (0..<256).map { UInt8(truncatingIfNeeded: $0 * step) }
        return cycling(unit, count: count)
    }

    func isSame(as other: [UInt8]) -> Bool { count == other.count && memcmp(self, other, count) == 0 }
}
