import Posix

/// The result of one probe on one node.
package struct ProbeResult: Codable, Equatable, Sendable {
    package var subject: String
    /// The upstream, if `subject` is one of its backends.
    package var upstream: String?
    package var failure: String?
    /// Only 0.4.0 reads this, and it refuses a result without it.
    package var isIrreversible: Bool? = false

    /// A result has no code for this failure, so nodes of version 0.4.0 send and recognize the same text.
    private static let loopFailure: String = "it is the gateway itself"
    private static let maxFailureBytes = 400

    package static func subject(ofDirectory root: String) -> String { "directory \(root)" }

    package init(_ subject: String, of upstream: String? = nil, failure: String?) {
        self.subject = subject
        self.upstream = upstream
        self.failure = failure?.truncated(toBytes: Self.maxFailureBytes)
    }

    /// The backend is the gateway itself. Only the node whose address it is can tell, so other nodes pass it.
    package static func loop(_ backend: String, of upstream: String) -> ProbeResult {
        ProbeResult(backend, of: upstream, failure: loopFailure)
    }

    var isLoop: Bool { failure == Self.loopFailure }
}

/// The results of all nodes, by their names.
package struct ProbeReport: Sendable {
    struct Finding {
        /// The first failure, if there is one.
        var result: ProbeResult
        var passedOn: [String] = []
        var failedOn: [String] = []

        var text: String {
            let subject = result.upstream.map { "backend \(result.subject) of \($0)" } ?? result.subject
            guard let failure = result.failure else { return "\(subject) passes on \(listing(passedOn))" }
            return "\(subject) fails on \(listing(failedOn)): \(failure)"
        }
    }

    package var results: [String: [ProbeResult]]
    /// The reason for each node that has no results.
    package var skipped: [String: String] = [:]

    package init(results: [String: [ProbeResult]] = [:]) { self.results = results }

    /// One finding for each thing that was tried.
    var findings: [Finding] {
        var findings: [String: Finding] = [:]
        for (node, results) in results.sorted(by: { $0.key < $1.key }) {
            for result in results {
                let key = "\(result.upstream ?? "") \(result.subject)"
                var finding = findings[key] ?? Finding(result: result)
                if finding.failedOn.isEmpty { finding.result = result }
                if result.failure == nil { finding.passedOn.append(node) } else { finding.failedOn.append(node) }
                findings[key] = finding
            }
        }
        return findings.sorted { $0.key < $1.key }.map(\.value)
    }
}
