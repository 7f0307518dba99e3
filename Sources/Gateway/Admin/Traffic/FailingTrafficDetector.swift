import Model
import Posix

/// Finds the routes and upstreams whose requests mostly fail. It does no I/O and gets the time as an argument. Its cost
/// depends on the number of subjects with recent failures, not on the size of the configuration.
///
/// The result is only reported, and never moves a virtual address: only the holder has traffic, so every other node
/// would always look fitter, and clients could cause failovers with their requests.
package struct FailingTrafficDetector: Sendable {
    package typealias Subject = FailingTraffic.Subject

    package static let maxSubjects = 4096

    private var histories: [Subject: FailureHistory] = [:]

    package init() {}

    /// The failing subjects, upstreams first, and then by the number of failures.
    package var failing: [FailingTraffic] {
        histories.values.compactMap(\.failing).sorted {
            ($1.subject.kind.rawValue, $1.failed, $0.subject.name)
                < ($0.subject.kind.rawValue, $0.failed, $1.subject.name)
        }
    }

    /// Takes the failures since the previous call. Call this about once a second.
    ///
    /// - Parameters:
    ///   - served: Returns what a subject has served so far, or nil if it no longer exists.
    ///   - setup: Returns a value that changes when the subject may have been repaired, as by a new backend.
    package mutating func update(
        _ failures: [RequestTallies.Failure], at now: Instant, _ time: WallTime,
        served: (Subject) -> ServedRequests?, setup: (FailingTraffic) -> Int
    ) {
        var samples: [Subject: FailureHistory.Failures] = [:]
        for failure in failures {
            if let route = failure.route { samples[.route(route), default: .init()].add(failure, failure.upstream) }
            if let name = failure.upstream { samples[.upstream(name), default: .init()].add(failure, failure.route) }
        }
        for subject in Set(histories.keys).union(samples.keys) {
            var history = histories.removeValue(forKey: subject) ?? FailureHistory(subject)
            guard histories.count < Self.maxSubjects, let served = served(subject) else { continue }
            history.record(samples[subject] ?? .init(), served, at: now, time, setup: setup)
            if !history.isOver { histories[subject] = history }
        }
    }
}
