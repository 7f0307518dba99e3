import Posix

/// The result of one seed of a scenario.
package struct ScenarioReport: Equatable {
    package var violation: String?
    /// How often each kind of event occurred.
    package var counts: [String: Int]
    package var transcript: [String]

    package init(violation: String? = nil, counts: [String: Int] = [:], transcript: [String] = []) {
        self.violation = violation
        self.counts = counts
        self.transcript = transcript
    }
}

extension RandomSource {
    package mutating func choose<Element>(_ elements: [Element]) -> Element {
        elements[Int(below(UInt32(elements.count)))]
    }
}
