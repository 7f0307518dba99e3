import Model
import Posix

/// Turns what a node has shed recently into problems for `gwnode status`.
///
/// They are never a `NodeCondition`, because the load would follow the virtual addresses to any other node.
package struct OverloadProblems: Sendable {
    package static let subjectPrefix: String = "overload "
    /// Shedding comes in waves, and a problem must not come and go with each.
    private static let duration: Nanoseconds = .seconds(10)

    private var counts: [ShedReason: UInt64] = [:]
    private var reportedUntil: [ShedReason: Instant] = [:]

    package init() {}

    package mutating func update(_ statistics: OverloadStatistics, at now: Instant, wallTime: WallTime)
        -> [ClusterProblem]
    {
        for (reason, count) in statistics.shed where count > counts[reason] ?? 0 {
            reportedUntil[reason] = now + Self.duration
        }
        counts = statistics.shed
        var problems: [String: ClusterProblem] = [:]
        // Of the reasons for one resource, the later and more severe one replaces the earlier.
        for reason in ShedReason.allCases where now < reportedUntil[reason] ?? .zero {
            let (severity, effect): (ClusterProblem.Severity, String) = Self.effect(of: reason)
            problems[reason.labels.resource] = Self.problem(reason, severity, effect, statistics, since: wallTime)
        }
        if statistics.memoryStage > .normal, problems["memory"] == nil {
            let effect: String = "caches and buffers are smaller, and fewer responses may be compressed"
            problems["memory"] = Self.problem(.idleForMemory, .warning, effect, statistics, since: wallTime)
        }
        let tcp: ShedReason = .refusedForTCPMemory
        // Without any shedding, the memory may belong to other programs, which stall this node's transfers all the same.
        if statistics.tcpMemoryStage > .normal, problems[tcp.labels.resource] == nil {
            problems[tcp.labels.resource] = Self.problem(
                tcp, statistics.tcpMemoryStage == .aborting ? .degraded : .warning,
                "all programs on the machine share it, and their transfers stall once it is used up", statistics,
                since: wallTime)
        }
        return problems.values.sorted { $0.subject < $1.subject }
    }

    private static func effect(of reason: ShedReason) -> (ClusterProblem.Severity, String) {
        switch reason {
        case .idleForMemory, .idleForConnections: (.warning, "the oldest idle connections are closed early")
        case .refusedForMemory, .refusedForTCPMemory:
            (.degraded, "new requests of the routes that hold the most memory get 503")
        case .abortedForMemory, .abortedForTCPMemory:
            (.degraded, "the routes that hold the most memory get 503, and lose stalled transfers")
        case .connectionLimit: (.degraded, "new connections are reset")
        case .backendConnectionLimit: (.degraded, "requests to the upstreams with the most connections get 503")
        case .queueDelay: (.degraded, "new clients that have waited too long are refused")
        }
    }

    private static func problem(
        _ reason: ShedReason, _ severity: ClusterProblem.Severity, _ effect: String, _ statistics: OverloadStatistics,
        since: WallTime
    ) -> ClusterProblem {
        let summary: String =
            switch reason {
            case .idleForMemory, .refusedForMemory, .abortedForMemory:
                "memory is short, with a budget of \(statistics.budgetBytes >> 20) MiB (limits.memory)"
            case .refusedForTCPMemory, .abortedForTCPMemory:
                "the kernel's memory for TCP is short, with a limit of \(statistics.tcpMemoryLimitBytes >> 20) MiB "
                    + "(net.ipv4.tcp_mem)"
            case .idleForConnections, .connectionLimit:
                "clients fill the limit of \(statistics.maxConnections) connections (limits.connections)"
            case .backendConnectionLimit:
                "the limit of \(statistics.maxBackendConnections) backend connections is nearly used up "
                    + "(limits.backendConnections)"
            case .queueDelay: "clients arrive faster than the processors can serve them"
            }
        return ClusterProblem(
            subjectPrefix + reason.labels.resource, severity, summary: summary, effect: effect, command: "gwnode top",
            since: since)
    }
}
