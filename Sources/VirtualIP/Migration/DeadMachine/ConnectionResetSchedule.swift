import Posix

/// Schedules the probes that reset the clients of connections that cannot be rebuilt. This is a pure state machine.
///
/// Each client gets a probe (`TCPSegmentHeader.init(probing:)`) while the reset filter is off. The kernel does not know the
/// connection, so it answers the client's ACK with an RST. If the client has reconnected from the same port, the new
/// connection is unaffected.
///
/// Probing is necessary because a client that waits for a response sends nothing by itself. Any segment can be lost or
/// never leave: a failed ARP or neighbour lookup is retried only after a second. So probes are repeated for longer than
/// neighbour resolution takes.
package struct ConnectionResetSchedule: Sendable {
    package enum Limit {
        /// The delays between the successive TCP probes that provoke the reset of a lost connection's client. TCP
        /// stacks answer a SYN on an open connection at most once every half second.
        package static let retryDelays = [60, 600, 600, 1_200, 2_400, 4_800, 4_800].map { Nanoseconds.milliseconds($0) }
        /// The next holder of an address takes over only the clients that have had fewer probes. It starts afresh, so
        /// frequent moves would otherwise keep probing ports that new connections use.
        package static let probesWithoutHandover = 4
        /// The number of lost connections whose clients are probed at a time in order to reset them, once per
        /// `burstInterval`.
        package static let burstSize = 256
        package static let burstInterval = Nanoseconds.milliseconds(1)
        /// The maximum number of lost connections whose clients are being probed in order to reset them. The oldest,
        /// which were probed most often, are evicted first.
        package static let capacity = ConnectionRebuildRecordTable.capacity
    }

    private struct Batch {
        var records: [ConnectionRebuildRecord]
        var nextAt: Instant
        var probesSent = 0
    }

    /// The batches of lost connections whose clients are being probed in order to reset them, oldest first.
    private var batches: [Batch] = []

    package init() {}

    package var count: Int { batches.reduce(0) { $0 + $1.records.count } }
    package var nextDeadline: Instant? { batches.lazy.map(\.nextAt).min() }

    package mutating func add(_ records: [ConnectionRebuildRecord], at now: Instant) {
        let records = records.prefix(Limit.capacity)
        while count + records.count > Limit.capacity { batches.removeFirst() }
        var at = now
        for chunk in records.chunks(of: Limit.burstSize) {
            batches.append(Batch(records: Array(chunk), nextAt: at))
            at = at + Limit.burstInterval
        }
    }

    /// Returns the lost connections to `addresses` whose clients the next holder has to probe.
    package func pending(to addresses: Set<IPAddress>) -> [ConnectionRebuildRecord.Flow] {
        batches.filter { $0.probesSent < Limit.probesWithoutHandover }.flatMap(\.records).lazy.map(\.flow)
            .filter { addresses.contains($0.local.ip) }
    }

    /// Stops trying to reset clients of any virtual address outside `addresses`, because the nodes that now hold those
    /// addresses do that.
    package mutating func retain(for addresses: Set<IPAddress>) {
        for index in batches.indices { batches[index].records.removeAll { !addresses.contains($0.local.ip) } }
        batches.removeAll { $0.records.isEmpty }
    }

    package mutating func turn(at now: Instant) -> [ConnectionRebuildRecord] {
        var due: [ConnectionRebuildRecord] = []
        for index in batches.indices where batches[index].nextAt <= now && due.count < Limit.burstSize {
            due += batches[index].records
            if batches[index].probesSent < Limit.retryDelays.count {
                batches[index].nextAt = now + Limit.retryDelays[batches[index].probesSent]
            }
            batches[index].probesSent += 1
        }
        batches.removeAll { $0.probesSent > Limit.retryDelays.count }
        return due
    }
}
