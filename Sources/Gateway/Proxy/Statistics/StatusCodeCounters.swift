import Model
import Synchronization

/// One worker's count of final responses for each status code. Codes from 600 on share the last counter.
struct StatusCodeCounters: ~Copyable, @unchecked Sendable {
    private static let count = Int(ProxyStatistics.invalidStatus) + 1

    private let counters = UnsafeMutablePointer.allocateCounters(count)

    deinit { counters.deallocate() }

    @inline(__always)
    func count(_ status: UInt16) { counters[Int(min(status, ProxyStatistics.invalidStatus))].increase() }

    func add(to total: inout ProxyStatistics) {
        for status in 100..<Self.count {
            let count = counters[status].load(ordering: .relaxed)
            if count == 0 { continue }
            total.statusCodes[UInt16(status), default: 0] += count
            total.responses[min(status / 100, 5) - 1] += count
        }
    }
}
