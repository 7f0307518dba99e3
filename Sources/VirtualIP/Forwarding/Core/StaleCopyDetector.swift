import Posix
import Raft

/// Finds stale sockets, whose connections a lone holder has rebuilt and continued. The Raft log does not record such a
/// holder, but a stale socket has outdated sequence numbers, and so rejects every retransmission.
struct StaleCopyDetector {
    private struct Sample {
        var counters: TCPReceiveCounters
        var takenAt: Instant
        var rejections: Int = 0
    }

    private static let interval: Nanoseconds = .milliseconds(250)
    /// These take a few milliseconds, for which grants wait.
    private static let lookupsPerTurn: Int = 1024
    /// A working socket also rejects retransmissions of bytes that it has, but only until one of its ACKs arrives.
    private static let maxRejections: Int = 4

    private let address: IPAddress
    /// The connections that have transferred nothing since they came to this holder, in the order of their next lookup.
    private var unproven: ArraySlice<TCPFlow> = []
    private var samples: [TCPFlow: Sample] = [:]
    private var needsListing: Bool = false
    private(set) var deadline: Instant = .distantFuture

    init(_ address: IPAddress) { self.address = address }

    /// By the first turn, the connections of a move, a kill or an upgrade have arrived too.
    mutating func didGain(at now: Instant) {
        (unproven, samples, needsListing, deadline) = ([], [:], true, now + Self.interval)
    }

    mutating func didImport(_ flows: [TCPFlow], _ conditions: ConnectionForwarding.Conditions) {
        guard Self.allowsLoneHolders(conditions), !needsListing else { return }
        unproven += flows.prefix(OwnedConnections.maxConnections - unproven.count)
        deadline = min(deadline, conditions.now + Self.interval)
    }

    private static func allowsLoneHolders(_ conditions: ConnectionForwarding.Conditions) -> Bool {
        conditions.policy.holdsWithoutQuorum || conditions.cluster.raft.holdsAlone
    }

    /// Returns the connections to drop, if any.
    mutating func turn(_ conditions: ConnectionForwarding.Conditions) -> ConnectionSelection? {
        guard conditions.now >= deadline else { return nil }
        if needsListing, Self.allowsLoneHolders(conditions) {
            unproven = ArraySlice(conditions.listConnections(address).prefix(OwnedConnections.maxConnections))
        }
        needsListing = false
        let due: Set<TCPFlow> = Set(unproven.prefix(Self.lookupsPerTurn))
        unproven = unproven.dropFirst(Self.lookupsPerTurn)
        let counters: [TCPFlow: TCPReceiveCounters] = due.isEmpty ? [:] : conditions.receiveCounters(due)
        var stale: Set<TCPFlow> = []
        for flow in due {
            let previous: Sample? = samples.removeValue(forKey: flow)
            guard let sample = counters[flow].flatMap({ Self.sample($0, after: previous, at: conditions.now) }) else {
                continue
            }
            if sample.rejections >= Self.maxRejections {
                stale.insert(flow)
            } else {
                samples[flow] = sample
                unproven.append(flow)
            }
        }
        deadline = unproven.isEmpty ? .distantFuture : conditions.now + Self.interval
        if unproven.isEmpty { (unproven, samples) = ([], [:]) }
        return stale.isEmpty ? nil : .stale(address, stale, unproven: Set(unproven))
    }

    /// Returns nil if the connection works. Keepalive probes with a byte are no rejections, because their ACK is accepted.
    private static func sample(_ counters: TCPReceiveCounters, after previous: Sample?, at now: Instant) -> Sample? {
        guard let previous else { return Sample(counters: counters, takenAt: now) }
        guard counters.transferredBytes == previous.counters.transferredBytes else { return nil }
        // A closed window rejects the zero-window probes that carry a byte.
        if counters.hasUnreadBytes { return Sample(counters: counters, takenAt: now) }
        let hasAcceptedAck: Bool = counters.sinceLastAcceptedAck <= now - previous.takenAt + interval
        let isRejected: Bool =
            counters.outOfOrderSegments != previous.counters.outOfOrderSegments
            || counters.dataSegments != previous.counters.dataSegments && !hasAcceptedAck
        return Sample(counters: counters, takenAt: now, rejections: previous.rejections + (isRejected ? 1 : 0))
    }
}
