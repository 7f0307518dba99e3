extension Sequence {
    /// A stable sort that shadows the standard library's. The optimizer specializes that one for every closure, which is
    /// among the largest costs of a release build; here all callers share one copy that sorts indices.
    @inlinable
    public func sorted(by areInIncreasingOrder: (Element, Element) -> Bool) -> [Element] {
        let elements = Array(self)
        return sortedIndices(elements.indices) { areInIncreasingOrder(elements[$0], elements[$1]) }.map { elements[$0] }
    }
}

@usableFromInline @inline(never) @_semantics("optimize.no.crossmodule")
func sortedIndices(_ range: Range<Int>, by areInIncreasingOrder: (Int, Int) -> Bool) -> [Int] {
    var indices = Array(range)
    indices.sort(by: areInIncreasingOrder)
    return indices
}
