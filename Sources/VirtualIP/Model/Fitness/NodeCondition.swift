import Posix

/// A condition that keeps a running node from doing its whole job. Handovers, elections, refusals, anycast and the status
/// all judge it by its `rule`. The raw value is its name in reports and in the API.
package enum NodeCondition: String, CaseIterable, Sendable {
    case noCarrier = "no-carrier"
    case missingGuard = "missing-guard"
    case noBGPConnection = "no-bgp-connection"
    case unreachableRoute = "unreachable-route"
    case allRoutesFail = "all-routes-fail"
    case closedPort = "closed-port"
    case blockedPort = "blocked-port"
    case unreachableRouter = "unreachable-router"
    case missingEncryptionKey = "missing-encryption-key"
    case unusableCertificate = "unusable-certificate"
    case hostWithoutCertificate = "host-without-certificate"
    case unreachableUpstream = "unreachable-upstream"
    case unusableInterface = "unusable-interface"
    case failedClaim = "failed-claim"
    case missingHook = "missing-hook"
    case cannotCheckNeeds = "cannot-check-needs"
    case missingFileRoot = "missing-file-root"
    case cannotBuffer = "cannot-buffer"
    case divergedLog = "diverged-log"
    case fullDisk = "full-disk"
    case cannotWatchKubernetes = "cannot-watch-kubernetes"
    case separateLink = "separate-link"
    case failedDisk = "failed-disk"
    case slowDisk = "slow-disk"
    case missingCheckProgram = "missing-check-program"

    package var rule: ConditionRule {
        switch self {
        case .noCarrier: ConditionRule(rank: 10, prevents: .allRequests)
        case .missingGuard: ConditionRule(rank: 10, prevents: .allRequests)
        case .noBGPConnection: ConditionRule(rank: 20, prevents: .allRequests)
        case .unreachableRoute: ConditionRule(rank: 30, prevents: .someRequests, clears: .afterAnotherAttempt)
        case .allRoutesFail: ConditionRule(rank: 35, prevents: .connections)
        case .closedPort: ConditionRule(rank: 40, prevents: .connections)
        case .blockedPort: ConditionRule(rank: 40, prevents: .connections)
        case .unusableInterface: ConditionRule(rank: 40, prevents: .connections)
        case .unreachableRouter: ConditionRule(rank: 50, prevents: .someRequests)
        case .missingEncryptionKey: ConditionRule(rank: 60, prevents: .someRequests)
        case .unusableCertificate: ConditionRule(rank: 70, prevents: .someRequests)
        case .hostWithoutCertificate: ConditionRule(rank: 70, prevents: .someRequests)
        case .unreachableUpstream: ConditionRule(rank: 80, prevents: .someRequests)
        case .failedClaim: ConditionRule(rank: 90, prevents: .connections, clears: .afterAnotherAttempt)
        case .missingHook: ConditionRule(rank: 90, prevents: .someRequests)
        case .cannotCheckNeeds: ConditionRule(rank: 90, prevents: .connections)
        case .missingFileRoot: ConditionRule(rank: 100, prevents: .someRequests)
        case .cannotBuffer: ConditionRule(rank: 110, prevents: .someRequests)
        case .divergedLog: ConditionRule(rank: 60, prevents: .votes)
        case .fullDisk: ConditionRule(rank: 120, prevents: .changes)
        case .cannotWatchKubernetes: ConditionRule(rank: 130, prevents: .changes)
        // Nothing tells whether this node or the holder is on the wrong link.
        case .separateLink: ConditionRule(rank: nil, prevents: .someRequests)
        // Raft hands over by itself, once it knows that the other disks can store an election.
        case .failedDisk: ConditionRule(rank: nil, prevents: .votes)
        case .slowDisk: ConditionRule(rank: nil, prevents: .timelyVotes)
        case .missingCheckProgram: ConditionRule(rank: nil, prevents: .nothing)
        }
    }

    /// Completes a sentence whose subject is the node.
    func summary(count: Int) -> String {
        switch self {
        case .noCarrier: "has no carrier on its interface"
        case .missingGuard: "cannot start its guard process"
        case .noBGPConnection: "has no BGP session"
        case .unreachableRoute: "was unreachable at \(counted(count, "routed address", plural: "routed addresses"))"
        case .allRoutesFail: "can serve no route"
        case .closedPort: "cannot listen on \(counted(count, "port"))"
        case .blockedPort: "is unreachable on \(counted(count, "client port"))"
        case .unreachableRouter: "cannot reach its router"
        case .missingEncryptionKey: "lacks the encryption key"
        case .unusableCertificate: "cannot use \(counted(count, "certificate"))"
        case .hostWithoutCertificate: "has no certificate for \(counted(count, "host"))"
        case .unreachableUpstream: "cannot reach any backend of \(counted(count, "upstream"))"
        case .unusableInterface: "has no usable interface for \(counted(count, "address", plural: "addresses"))"
        case .failedClaim: "could not take the virtual addresses"
        case .missingHook: "cannot run its hook for addresses"
        case .cannotCheckNeeds: "lacks a check program that an address needs"
        case .missingFileRoot: "cannot serve \(counted(count, "file root"))"
        case .cannotBuffer: "cannot buffer bodies on its disk"
        case .divergedLog: "has other data than the leader"
        case .fullDisk: "has a full disk"
        case .cannotWatchKubernetes: "cannot watch Kubernetes"
        case .separateLink: "is not on the same link as the holder"
        case .failedDisk: "cannot write to its disk"
        case .slowDisk: "has a slow disk"
        case .missingCheckProgram: "cannot run \(counted(count, "check program"))"
        }
    }
}
