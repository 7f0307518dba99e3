import Posix
import Raft

/// What the kernel has counted for one TCP socket.
package struct TCPReceiveCounters: Equatable, Sendable {
    /// The bytes that were received in order, plus those that the peer has acknowledged.
    package var transferredBytes: UInt64 = 0
    /// This includes the segments that the socket has discarded.
    package var dataSegments: UInt32 = 0
    package var outOfOrderSegments: UInt32 = 0
    package var sinceLastAcceptedAck: Nanoseconds = .zero

    package init() {}
}

/// Notices that another node has continued the connections that a lone holder has resumed. No peer may be left to say so,
/// but the sockets are then behind their peers, and cannot accept any of their retransmissions.
struct StaleCopyDetector {
    private struct Sample {
        var counters: TCPReceiveCounters
        var rejections: Int = 0
    }

    /// By then, the view shows whether the node holds the address alone.
    private static let firstDelay: Nanoseconds = .milliseconds(100)
    private static let minInterval: Nanoseconds = .milliseconds(250)
    /// This is about a hundred times what a lookup takes.
    private static let intervalPerFlow: Nanoseconds = .microseconds(300)
    /// A working socket also rejects a retransmission of bytes that it has, but its ACK prevents the next one.
    private static let maxRejections: Int = 3

    /// The connections that have transferred nothing since they were resumed.
    private var unproven: Set<TCPFlow> = []
    private var samples: [TCPFlow: Sample] = [:]
    private var sampledAt: Instant?
    private(set) var deadline: Instant = .distantFuture

    init() {}

    init(watching flows: Set<TCPFlow>, at now: Instant) {
        if !flows.isEmpty { (unproven, deadline) = (flows, now + Self.firstDelay) }
    }

    /// Returns the connections that may be stale, once one of them certainly is.
    mutating func turn(_ conditions: ConnectionForwarding.Conditions) -> Set<TCPFlow>? {
        let now: Instant = conditions.now
        guard now >= deadline else { return nil }
        // With a quorum, the log has told this node of any successor.
        if sampledAt == nil, !conditions.cluster.raft.holdsAlone { unproven = [] }
        var current: [TCPFlow: Sample] = [:]
        for (flow, counters) in conditions.receiveCounters(unproven) {
            current[flow] = next(after: samples[flow], counters, elapsed: now - (sampledAt ?? now))
        }
        (unproven, samples, sampledAt) = (Set(current.keys), current, now)
        deadline = now + max(Self.minInterval, Self.intervalPerFlow * UInt64(unproven.count))
        let isStale: Bool = current.values.contains { $0.rejections >= Self.maxRejections }
        defer { if isStale || unproven.isEmpty { self = StaleCopyDetector() } }
        return isStale ? unproven : nil
    }

    /// Returns nil if the connection works. Keepalive probes with a byte are no rejections, because their ACK is accepted.
    private func next(after previous: Sample?, _ counters: TCPReceiveCounters, elapsed: Nanoseconds) -> Sample? {
        guard let previous else { return Sample(counters: counters) }
        guard counters.transferredBytes == previous.counters.transferredBytes else { return nil }
        let isRejected: Bool =
            counters.outOfOrderSegments != previous.counters.outOfOrderSegments
            || counters.dataSegments != previous.counters.dataSegments && counters.sinceLastAcceptedAck > elapsed * 2
        return Sample(counters: counters, rejections: previous.rejections + (isRejected ? 1 : 0))
    }
}
