import Posix

extension Sequence where Element: Comparable {
    /// Shadows the standard library's sort, which the optimizer would specialize for every element type. This one shares
    /// the code of `sorted(by:)` in `Posix`.
    @inlinable
    public func sorted() -> [Element] { sorted(by: <) }
}
