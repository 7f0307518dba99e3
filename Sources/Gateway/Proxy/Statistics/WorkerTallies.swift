import HTTP
import Model
import Synchronization

/// Identifies a route or an upstream by the address of its counters, which survive configuration changes.
struct CountersID: Hashable {
    fileprivate let address: UInt64

    fileprivate init(address: UInt64) { self.address = address }

    init(_ counters: UnsafeMutablePointer<Atomic<UInt64>>?) { address = UInt64(UInt(bitPattern: counters)) }
}

/// One worker's part of `RequestTallies`.
struct WorkerTallies: ~Copyable {
    /// The room that stays free for the keys under which everything else is summed.
    private static let consumerLimit = TallyTable.capacity - 32
    private static let otherConsumers: UInt64 = 0

    fileprivate let failures = TallyTable()
    fileprivate let routeErrors = TallyTable()
    fileprivate let consumers = TallyTable(maxNameBytes: 64)

    func countFailure(_ cause: RequestFailureCause, route: CountersID, upstream: CountersID, client: ClientFingerprint)
    {
        var key = TallyTable.Key(
            first: route.address, second: upstream.address, third: cause.code << 32 | UInt64(client.value))
        // Clients may take only half of the table, so that those of one route cannot hide the failures of another.
        if failures.add(key, limit: TallyTable.capacity / 2) { return }
        key.third = cause.code << 32
        _ = failures.add(key)
    }

    func countError(route: CountersID, status: UInt16, _ reason: RequestFailureReason?) {
        _ = routeErrors.add(.init(first: route.address, second: UInt64(status), third: UInt64(reason?.code ?? 0)))
    }

    func countRequest(of consumer: UnsafePointer<CompiledAPIConsumer>, isStored: Bool, status: UInt16, isRefused: Bool)
    {
        let result = UInt64(min(status / 100, 5)) << 1 | (isRefused ? 1 : 0)
        var key = TallyTable.Key(first: consumer.pointee.hash, second: result, third: isStored ? 1 : 0)
        if consumers.add(key, name: consumer.pointee.name, limit: Self.consumerLimit) { return }
        key.first = Self.otherConsumers
        _ = consumers.add(key)
    }
}

/// The tallies of all workers, in which routes and upstreams have no names yet.
package struct UnresolvedTallies: Sendable {
    fileprivate var failures: [TallyTable.Entry] = []
    fileprivate var routeErrors: [TallyTable.Entry] = []
    fileprivate var consumers: [RequestTallies.ConsumerRequests] = []
}

extension WorkerPool {
    /// Returns what the workers have tallied since the previous call.
    package func drainTallies() -> UnresolvedTallies {
        var result = UnresolvedTallies()
        for worker in workers {
            result.failures += worker.counters.pointee.tallies.failures.drain().map(\.entry)
            result.routeErrors += worker.counters.pointee.tallies.routeErrors.drain().map(\.entry)
            result.consumers += worker.counters.pointee.tallies.consumers.drain().map { entry, name in
                RequestTallies.ConsumerRequests(
                    name: name.isEmpty ? RequestTallies.otherName : name, isStored: entry.key.third == 1,
                    statusClass: Int(entry.key.second >> 1), isRefused: entry.key.second & 1 == 1,
                    count: Int(entry.count))
            }
        }
        return result
    }
}

extension CrossReloadStateRegistry {
    /// Names the routes and upstreams in `tallies`. Those that no longer exist are left out.
    package func resolve(_ tallies: UnresolvedTallies) -> RequestTallies {
        let labels = routeLabels(
            of: Set((tallies.failures + tallies.routeErrors).map { CountersID(address: $0.key.first) }))
        let names = upstreamNames(of: Set(tallies.failures.map { CountersID(address: $0.key.second) }))
        var result = RequestTallies()
        result.consumers = tallies.consumers
        result.failures = tallies.failures.compactMap { entry in
            let client = UInt32(truncatingIfNeeded: entry.key.third)
            return RequestFailureCause(code: entry.key.third >> 32).map { cause in
                RequestTallies.Failure(
                    route: labels[CountersID(address: entry.key.first)],
                    upstream: names[CountersID(address: entry.key.second)], cause: cause,
                    client: client == 0 ? nil : ClientFingerprint(value: client), count: Int(entry.count))
            }
        }
        for entry in tallies.routeErrors {
            guard let route = labels[CountersID(address: entry.key.first)] else { continue }
            let error = RequestTallies.RouteError(
                route: route, status: UInt16(entry.key.second), reason: .init(code: Int(entry.key.third)))
            result.routeErrors[error, default: 0] += Int(entry.count)
        }
        return result
    }
}

extension RequestFailureReason {
    /// A number that is never 0.
    fileprivate var code: Int { rawValue + 1 }

    fileprivate init?(code: Int) { self.init(rawValue: code - 1) }
}

extension RequestFailureCause {
    fileprivate var code: UInt64 {
        switch self {
        case .reason(let reason): UInt64(reason.rawValue)
        case .status(let status): 1 << 16 | UInt64(status)
        case .grpc(let status): 2 << 16 | UInt64(status.rawValue)
        }
    }

    fileprivate init?(code: UInt64) {
        let value = UInt16(truncatingIfNeeded: code)
        let cause: RequestFailureCause? =
            switch code >> 16 {
            case 0: RequestFailureReason(rawValue: Int(value)).map(Self.reason)
            case 1: .status(value)
            default: GRPCStatus(rawValue: UInt8(truncatingIfNeeded: value)).map(Self.grpc)
            }
        guard let cause else { return nil }
        self = cause
    }
}
