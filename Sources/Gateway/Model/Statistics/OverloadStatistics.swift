/// What a node gives up to stay within its memory budget. Each stage includes the earlier ones.
package enum OverloadStage: Int, CaseIterable, Comparable, Sendable {
    case normal, shrinking, skippingCompression, closingIdle, refusing, aborting

    package static func < (left: OverloadStage, right: OverloadStage) -> Bool { left.rawValue < right.rawValue }

    package var name: String {
        switch self {
        case .normal: "normal"
        case .shrinking: "shrinking"
        case .skippingCompression: "skipping-compression"
        case .closingIdle: "closing-idle"
        case .refusing: "refusing"
        case .aborting: "aborting"
        }
    }
}

/// The ways in which a node sheds load.
package enum ShedReason: Int, CaseIterable, Sendable {
    case idleForMemory, refusedForMemory, abortedForMemory
    case refusedForTCPMemory, abortedForTCPMemory
    case idleForConnections, connectionLimit, backendConnectionLimit
    case queueDelay

    package var labels: (resource: String, action: String) {
        switch self {
        case .idleForMemory: ("memory", "closed-idle")
        case .refusedForMemory: ("memory", "refused")
        case .abortedForMemory: ("memory", "aborted")
        case .refusedForTCPMemory: ("tcp-memory", "refused")
        case .abortedForTCPMemory: ("tcp-memory", "aborted")
        case .idleForConnections: ("connections", "closed-idle")
        case .connectionLimit: ("connections", "refused")
        case .backendConnectionLimit: ("backend-connections", "refused")
        case .queueDelay: ("processors", "refused")
        }
    }
}

/// How full a node is, and what it has shed since its start.
package struct OverloadStatistics: Sendable {
    package var memoryStage: OverloadStage = .normal
    package var memoryBytes: Int = 0
    package var budgetBytes: Int = 0
    package var tcpMemoryStage: OverloadStage = .normal
    package var tcpMemoryBytes: Int = 0
    package var tcpMemoryLimitBytes: Int = 0
    package var maxConnections: Int = 0
    package var maxBackendConnections: Int = 0
    package var shed: [ShedReason: UInt64] = [:]

    package init() {}

    package var stage: OverloadStage { max(memoryStage, tcpMemoryStage) }
}
