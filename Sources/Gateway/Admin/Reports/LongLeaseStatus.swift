import Model
import Posix
import Raft

/// A leader's long lease, as it reports it to its peers and to operators.
package struct LongLeaseStatus: Codable, Equatable, Sendable {
    package enum Reason: String, Codable, Hashable, Sendable, CaseIterable {
        case lateAcknowledgements = "late-acknowledgements"
        case lapse
        case needlessElection = "needless-election"
        case bareMajority = "bare-majority"
        case largeNftablesSets = "large-nftables-sets"
        /// The leader no longer renews the lease, or has requested it once for an upgrade.
        case expiring
    }

    package var reason: Reason
    package var since: String
    /// The length for which the leader renews it. Version 0.4.0, which knows only 2 s, leaves it out.
    package var milliseconds: UInt64?
    /// How long a majority takes to acknowledge a heartbeat.
    package var roundTripMicroseconds: UInt64

    package init(_ reason: Reason, since: String, duration: Nanoseconds, roundTrip: Nanoseconds) {
        (self.reason, self.since, roundTripMicroseconds) = (reason, since, roundTrip.count / 1000)
        milliseconds = duration.count / 1_000_000
    }

    package var length: String {
        let length: UInt64 = milliseconds ?? 2000
        return length.isMultiple(of: 1000) ? "\(length / 1000) s" : "\(length) ms"
    }

    package var summary: String {
        let tenths = roundTripMicroseconds / 100
        return "\(reason.explanation) (round trip \(tenths / 10).\(tenths % 10) ms)"
    }
}

extension LongLeaseStatus.Reason {
    /// Returns nil if the lease is short.
    package init?(_ raft: RaftCoreStatus, at now: Instant) {
        guard now < raft.longLeaseEnd ?? .zero else { return nil }
        switch raft.longLeaseReason {
        case .slowdown(let slowdown):
            switch slowdown.symptom {
            case .lateAcknowledgements: self = .lateAcknowledgements
            case .lapse: self = .lapse
            case .needlessElection: self = .needlessElection
            }
        case .bareMajority: self = .bareMajority
        case .costlyRenewals: self = .largeNftablesSets
        case nil: self = .expiring
        }
    }

    package var isSlowdown: Bool {
        switch self {
        case .lateAcknowledgements, .lapse, .needlessElection: true
        case .bareMajority, .largeNftablesSets, .expiring: false
        }
    }

    fileprivate var explanation: String {
        switch self {
        case .lateAcknowledgements: "heartbeats are acknowledged late"
        case .lapse: "the short lease has lapsed"
        case .needlessElection: "an election has replaced a leader that was only slow"
        case .bareMajority: "no voter is spare"
        case .largeNftablesSets: "the leader's firewall has large nftables sets"
        case .expiring: "its last renewal has not expired yet"
        }
    }
}

extension LongLeaseStatus: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        // A reason of a newer version must not make the whole report unreadable.
        let name = try reader.readString("reason", limit: GatewayLimits.nameBytes)
        reason = Reason(rawValue: name) ?? .lateAcknowledgements
        since = try reader.readString("since", limit: GatewayLimits.nameBytes)
        roundTripMicroseconds = try reader.read()
        if reader.remaining > 0 { milliseconds = try reader.read(UInt64.self) }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(reason.rawValue)
        writer.write(since)
        writer.write(roundTripMicroseconds)
        if let milliseconds { writer.write(milliseconds) }
    }
}
