/// Bounds a check whose work can grow faster than its input. A check that has exhausted its budget must fail, because it
/// has not seen everything.
package final class WorkBudget {
    /// A step takes about a microsecond at most.
    private var steps: Int

    package init(steps: Int) { self.steps = steps }

    /// Returns enough steps for a few samples of every route, and for a few seconds more.
    package static func steps(for configuration: GatewayConfiguration) -> Int {
        configuration.routesByFile.reduce(3_000_000) { sum, file in sum + 300 * file.routes.count }
    }

    package var isExhausted: Bool { steps < 0 }

    /// Returns false if the work must not be done.
    @discardableResult
    package func spend(_ cost: Int) -> Bool {
        steps -= cost
        return !isExhausted
    }

    func exhaust() { steps = min(steps, -1) }
}
