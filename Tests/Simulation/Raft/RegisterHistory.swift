/// Records client operations on per-key registers and checks that the history is linearizable. Every value is written
/// only once, so the check is exact and fast (Gibbons and Korach, Testing Shared Memories, 1997, section 5.1: clusters
/// and zones).
package struct RegisterHistory: Sendable {
    package struct Operation: Sendable {
        package enum Kind: Sendable {
            case write
            case read
        }

        package var kind: Kind
        package var key: Int
        /// The value that was written or read. Every register initially holds 0.
        package var value: UInt64
        package var begin: UInt64
        /// The time at which the operation completed, or `.max` if its outcome is unknown.
        package var end: UInt64

        package init(_ kind: Kind, key: Int, value: UInt64, begin: UInt64, end: UInt64) {
            self.kind = kind
            self.key = key
            self.value = value
            self.begin = begin
            self.end = end
        }
    }

    private var operations: [Operation] = []

    package init() {}

    package mutating func add(_ operation: Operation) { operations.append(operation) }

    /// All operations that write or read one value. Their zone is the interval between their earliest end and their
    /// latest begin. The register must hold the value throughout a forward zone, but only at some instant of a backward
    /// zone.
    private struct ValueCluster {
        var value: UInt64
        var writeBegin: UInt64?
        var earliestEnd = UInt64.max
        var latestBegin: UInt64 = 0
        var isRead = false

        var isForward: Bool { earliestEnd < latestBegin }
        var low: UInt64 { min(earliestEnd, latestBegin) }
        var high: UInt64 { max(earliestEnd, latestBegin) }

        mutating func include(_ operation: Operation) {
            earliestEnd = min(earliestEnd, operation.end)
            latestBegin = max(latestBegin, operation.begin)
            switch operation.kind {
            case .write: writeBegin = operation.begin
            case .read: isRead = true
            }
        }
    }

    /// Describes a violation of linearizability, or returns nil if there is none.
    package func violation() -> String? {
        for key in Set(operations.map(\.key)).sorted() {
            if let violation = violation(of: operations.filter { $0.key == key }) { return "key \(key): \(violation)" }
        }
        return nil
    }

    private func violation(of operations: [Operation]) -> String? {
        var clusters: [UInt64: ValueCluster] = [0: ValueCluster(value: 0, writeBegin: 0, earliestEnd: 0)]
        for operation in operations {
            clusters[operation.value, default: ValueCluster(value: operation.value)].include(operation)
        }
        for read in operations where read.kind == .read {
            guard let begin = clusters[read.value]?.writeBegin else { return "read of \(read.value), never written" }
            if read.end < begin { return "read of \(read.value) ended at \(read.end), before its write began" }
        }
        // A write with an unknown outcome that was never read may not have happened, so it is ignored.
        let zones = clusters.values.filter { $0.isRead || $0.earliestEnd < .max }.sorted { $0.value < $1.value }
        return conflict(among: zones)
    }

    private func conflict(among zones: [ValueCluster]) -> String? {
        for forward in zones where forward.isForward {
            for other in zones where other.value != forward.value {
                let overlaps = other.isForward && other.low < forward.high && forward.low < other.high
                let isInside = !other.isForward && forward.low < other.low && other.high < forward.high
                if overlaps || isInside {
                    return "values \(forward.value) [\(forward.low), \(forward.high)] and "
                        + "\(other.value) [\(other.low), \(other.high)] exclude each other"
                }
            }
        }
        return nil
    }
}
