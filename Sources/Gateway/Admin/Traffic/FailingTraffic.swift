import HTTP
import Model
import Posix

/// A route or an upstream whose requests mostly fail on one node.
package struct FailingTraffic: Equatable, Sendable {
    package struct Subject: Hashable, Sendable, CustomStringConvertible {
        package enum Kind: String, Sendable {
            case route, upstream
        }

        package var kind: Kind
        package var name: String

        package static func route(_ label: String) -> Subject { Subject(kind: .route, name: label) }
        package static func upstream(_ name: String) -> Subject { Subject(kind: .upstream, name: name) }

        package var description: String { "\(kind.rawValue) \(name)" }
    }

    package var subject: Subject
    /// The commonest cause.
    package var cause: RequestFailureCause
    /// The second commonest cause, which often explains why there is no backend.
    package var nextCause: RequestFailureCause?
    /// The route of most of an upstream's failures, or the upstream of most of a route's.
    package var counterpart: String?
    package var failed: Int
    /// The number of recent requests that were served or failed.
    package var requests: Int
    package var since: WallTime

    package var upstream: String? { subject.kind == .upstream ? subject.name : counterpart }
}

extension FailingTraffic {
    package static let problemPrefix = "requests to "
    /// Leaves room for other problems in a node's report.
    private static let maxProblems = 8

    /// Returns one problem for each failing upstream, and for each failing route that no upstream accounts for.
    ///
    /// - Parameter isReported: Whether health checks have already made a problem of this upstream.
    package static func problems(_ all: [FailingTraffic], isReported: (_ upstream: String) -> Bool) -> [ClusterProblem]
    {
        let upstreams = Set(all.filter { $0.subject.kind == .upstream }.map(\.subject.name))
        let listed = all.filter { traffic in
            guard let upstream = traffic.upstream else { return true }
            return !isReported(upstream) && (traffic.subject.kind == .upstream || !upstreams.contains(upstream))
        }
        guard listed.count > maxProblems else { return listed.map(\.problem) }
        let rest = listed.dropFirst(maxProblems - 1)
        return listed.prefix(maxProblems - 1).map(\.problem) + [
            ClusterProblem(
                problemPrefix + "others", .outage,
                summary: "most requests to \(rest.count) more routes and upstreams fail",
                effect: "their clients get errors", command: "gwnode requests",
                since: rest.map(\.since).min() ?? listed[0].since)
        ]
    }

    package var summary: String {
        "\(subject): \(failed) of the last \(requests) requests failed, most with \(cause.name) (\(cause.summary))"
            + (nextCause.map { ", others with \($0.name)" } ?? "")
    }

    private var problem: ClusterProblem {
        let command = "gwnode requests --\(subject.kind.rawValue) \(shellQuoted(subject.name))"
        let result = cause == .reason(.clientGone) ? "no response" : "errors"
        return ClusterProblem(
            Self.problemPrefix + subject.description, .outage, summary: summary,
            effect: subject.kind == .upstream
                ? "clients get \(result)\(counterpart.map { ", most of them on route \($0)" } ?? "")"
                : "its clients get \(result)\(counterpart.map { " from upstream \($0)" } ?? "")",
            command: command.utf8.count <= ClusterProblem.Limit.textBytes ? command : "gwnode requests", since: since)
    }
}
