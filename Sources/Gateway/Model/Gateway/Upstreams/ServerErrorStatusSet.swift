/// A bit set of HTTP status codes from 500 to 599.
package struct ServerErrorStatusSet: Hashable, Sendable, ExpressibleByArrayLiteral {
    package static let range = 500...599
    private var low: UInt64 = 0
    private var high: UInt64 = 0

    /// Creates a set from `statuses`, all of which must be within `range`.
    package init(_ statuses: [Int]) {
        for status in statuses {
            precondition(ServerErrorStatusSet.range.contains(status), "expected a 5xx status")
            let index = UInt64(status - 500)
            if index < 64 { low |= 1 << index } else { high |= 1 << (index - 64) }
        }
    }

    package init(arrayLiteral elements: Int...) { self.init(elements) }

    @inline(__always)
    package func contains(_ status: UInt16) -> Bool {
        guard status >= 500, status < 600 else { return false }
        let index = UInt64(status) - 500
        return (index < 64 ? low >> index : high >> (index - 64)) & 1 == 1
    }

    package var statuses: [Int] { ServerErrorStatusSet.range.filter { contains(UInt16($0)) } }
}
