import Posix

/// What is known of a name. A good answer stays until there is another one, however long that takes.
package struct NameRecord: Sendable {
    /// Sorted by address.
    package private(set) var endpoints: [DNSEndpoint]
    /// When the last good answer came; nil before the first.
    package private(set) var answeredAt: Instant?
    /// Why the last look-up gave nothing; nil when it went well.
    package private(set) var problem: String?
    /// Endpoints that the last answers did not have.
    private var missing: [SocketAddress: Absence] = [:]

    private struct Absence: Equatable, Sendable {
        var answers: Int
        var since: Instant
    }

    /// Some servers tell only a part each time, in turn.
    private static let patience = (answers: 3, time: Nanoseconds.seconds(30))

    /// `endpoints` are those that the name stood for until now.
    init(_ endpoints: [DNSEndpoint]) { self.endpoints = endpoints.sorted() }

    mutating func take(_ outcome: NameLookup.Outcome, at now: Instant) {
        switch outcome {
        case .failed(let reason): problem = reason
        case .found(let found, _, let extent):
            (answeredAt, problem) = (now, nil)
            merge(found, extent, at: now)
        }
    }

    private mutating func merge(_ found: [DNSEndpoint], _ extent: NameLookup.Extent, at now: Instant) {
        let present = Set(found.map(\.address))
        missing = missing.filter { !present.contains($0.key) }
        var remaining = endpoints.filter { !present.contains($0.address) }
        switch extent {
        case .partial: break
        case .certain: remaining = []
        case .whole:
            for endpoint in remaining {
                missing[endpoint.address, default: Absence(answers: 0, since: now)].answers += 1
            }
            remaining.removeAll { endpoint in
                guard let absence = missing[endpoint.address] else { return false }
                return absence.answers >= Self.patience.answers || now - absence.since >= Self.patience.time
            }
        }
        endpoints = Array((found + remaining).sorted().prefix(DNSEndpoint.Limit.endpoints))
        let kept = Set(endpoints.map(\.address))
        missing = missing.filter { kept.contains($0.key) }
    }
}
