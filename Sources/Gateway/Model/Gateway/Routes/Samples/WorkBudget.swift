/// Bounds a check whose work can grow faster than its input. A check that has exhausted its budget must fail, because it
/// has not seen everything.
package final class WorkBudget {
    /// A step takes some tenths of a microsecond, so this lasts for a few seconds.
    package static let standardSteps: Int = 10_000_000

    private var steps: Int

    package init(steps: Int = WorkBudget.standardSteps) { self.steps = steps }

    package var isExhausted: Bool { steps < 0 }

    /// Returns false if the work must not be done.
    @discardableResult
    package func spend(_ cost: Int) -> Bool {
        steps -= cost
        return !isExhausted
    }

    func exhaust() { steps = min(steps, -1) }
}
