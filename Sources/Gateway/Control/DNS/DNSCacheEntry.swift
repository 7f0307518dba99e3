import Model
import Posix
import State

/// The last known endpoints of a DNS name. A successful answer never expires; only a later successful answer replaces
/// it.
package struct DNSCacheEntry: Sendable {
    /// The endpoints of the name, sorted by address.
    package private(set) var endpoints: [DNSEndpoint]
    /// The time of the last successful DNS lookup of this name, or nil if there has been none.
    package private(set) var answeredAt: Instant?
    /// The reason why the last DNS lookup of this name failed, or nil if it succeeded.
    package private(set) var problem: String?
    /// The endpoints that are still in use although the latest DNS answers omitted them.
    private var missing: [SocketAddress: Absence] = [:]

    /// The SRV target of each endpoint that this node has found itself.
    private var targets: [SocketAddress: String] = [:]

    private struct Absence: Equatable, Sendable {
        var answers: Int
        var since: Instant
    }

    /// An endpoint is removed once it has been missing from this many answers or for this long. Some name servers
    /// return only a rotating subset of the addresses.
    private static let removalThreshold = (answers: 3, time: Nanoseconds.seconds(30))

    /// Creates an entry that starts with the name's previously known endpoints.
    init(_ endpoints: [DNSEndpoint]) { self.endpoints = endpoints.sorted() }

    mutating func update(_ outcome: DNSLookup.Outcome, at now: Instant) {
        switch outcome {
        case .failed(let reason): problem = reason
        case .found(let found, _, let completeness):
            (answeredAt, problem) = (now, nil)
            merge(found, completeness, at: now)
        }
    }

    private mutating func merge(_ found: [DNSEndpoint], _ completeness: DNSLookup.Completeness, at now: Instant) {
        let present = Set(found.map(\.address))
        missing = missing.filter { !present.contains($0.key) }
        var remaining = endpoints.filter { !present.contains($0.address) }
        switch completeness {
        case .partial: break
        case .definitive: remaining = []
        case .complete: remaining.removeAll { isGone($0.address, at: now) }
        case .service(let service):
            problem = service.problem
            targets.merge(service.names) { $1 }
            remaining.removeAll { endpoint in
                let isUnresolved = service.unresolved.contains { record in
                    record.port == endpoint.address.port
                        && targets[endpoint.address].map { $0 == record.target } ?? true
                }
                return !isUnresolved && isGone(endpoint.address, at: now)
            }
        }
        endpoints = Array((found + remaining).sorted().prefix(DNSEndpoint.Limit.endpoints))
        let retained = Set(endpoints.map(\.address))
        missing = missing.filter { retained.contains($0.key) }
        targets = targets.filter { retained.contains($0.key) }
    }

    /// Records that an answer has omitted an endpoint, and returns whether it is to be removed.
    private mutating func isGone(_ address: SocketAddress, at now: Instant) -> Bool {
        var absence = missing[address] ?? Absence(answers: 0, since: now)
        absence.answers += 1
        missing[address] = absence
        return absence.answers >= Self.removalThreshold.answers || now - absence.since >= Self.removalThreshold.time
    }
}

extension DNSResolutionStatus {
    package init(_ name: DNSName, _ record: DNSCacheEntry, at now: Instant, wall: WallTime = .now()) {
        let answeredAt: WallTime? = record.answeredAt.map { answered in
            WallTime(millisecondsSince1970: wall.millisecondsSince1970 - Int64((now - answered).count / 1_000_000))
        }
        self.init(name, answeredAt: answeredAt, problem: record.problem, hasAddresses: !record.endpoints.isEmpty)
    }
}
