import Glibc

/// Tests are compiled without the optimiser, where a loop over a megabyte takes longer than its way through a gateway.
extension [UInt8] {
    /// `unit` again and again, cut off after `count` bytes.
    static func cycling(_ unit: [UInt8], count: Int) -> [UInt8] {
        precondition(!unit.isEmpty || count == 0)
        var bytes = unit
        while bytes.count < count { bytes = bytes + bytes }
        return Array(bytes[..<count])
    }

    /// Each byte is `step` more than the one before it.
    static func counting(by step: Int, count: Int) -> [UInt8] {
        let unit: [UInt8] = (0..<256).map { UInt8(truncatingIfNeeded: $0 * step) }
        return cycling(unit, count: count)
    }

    func isSame(as other: [UInt8]) -> Bool { count == other.count && memcmp(self, other, count) == 0 }
}
