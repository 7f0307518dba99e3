import Model
import Posix
import State

/// Finds the standbys of one upstream that have failed together with the selected backend, or may have.
///
/// When a switch reboots, chance decides which backend is found down first, and which up. That must not replace a primary.
struct SharedOutage: Sendable {
    /// A standby that has been down for longer is one that listens only once it is promoted.
    private static let window: Nanoseconds = .seconds(10)

    /// The start of each backend's last check that passed, and of the first one that has failed since.
    private var passedAt: [BackendAddress: Instant] = [:]
    private var failedAt: [BackendAddress: Instant] = [:]
    private var downSince: [BackendAddress: Instant] = [:]
    private var passedBeforeDown: [BackendAddress: Instant] = [:]
    private var affected: [BackendAddress] = []
    /// The affected standbys that neither this node nor the majority reaches. The wait for any other one ends.
    private var lost: [BackendAddress] = []
    private var unconfirmed: [BackendAddress] = []
    private var deferredUntil: [BackendAddress: Instant] = [:]

    /// Whether it is too early for `standby` to replace the selected backend.
    func defers(_ standby: BackendAddress) -> Bool {
        deferredUntil[standby] != nil || unconfirmed.contains(standby)
    }

    mutating func record(_ check: EvaluatedProbeResult) {
        guard let hasPassed = check.result.isSuccess else { return }
        let address: BackendAddress = check.backend.address
        failedAt[address] = hasPassed ? nil : failedAt[address] ?? check.startedAt
        if hasPassed { passedAt[address] = check.startedAt }
    }

    mutating func update(
        _ backends: [BackendAddress: BackendStanding], selected: BackendAddress, in upstream: Upstream, at now: Instant
    ) {
        let verdicts: [BackendAddress: [HealthVerdict]] = backends.mapValues { [$0.own, $0.shared].compactMap(\.self) }
        passedAt = passedAt.filter { verdicts[$0.key] != nil }
        failedAt = failedAt.filter { verdicts[$0.key] != nil && upstream.health != nil }
        let down: [BackendAddress] = verdicts.filter { $0.value.contains { $0.status == .down } }.map(\.key)
        passedBeforeDown = passedBeforeDown.filter { down.contains($0.key) }
        for address in down where downSince[address] == nil { passedBeforeDown[address] = passedAt[address] }
        downSince = Dictionary(uniqueKeysWithValues: down.map { ($0, downSince[$0] ?? now) })
        deferredUntil = deferredUntil.filter { now < $0.value }
        for standby in lost { deferredUntil[standby] = now + upstream.recoveryGrace }

        let failure: Instant? = failedAt[selected]
        unconfirmed = passedAt.filter { $0.value <= failure ?? .zero && downSince[$0.key] == nil }.map(\.key)
        let earlier: [BackendAddress] = affected
        affected = down.filter { standby in
            guard standby != selected, let start = downSince[selected], let since = downSince[standby],
                max(since, start) - min(since, start) <= Self.window
            else { return false }
            if [selected, standby].allSatisfy({ verdicts[$0]?.contains(where: \.isUnresponsive) == true }) {
                return true
            }
            // A replica declines all along, unlike a backend that has lost a dependency together with the selected one.
            guard let failure, let pass = passedBeforeDown[standby], let check = upstream.health else { return false }
            return pass + check.interval * 5 / 2 >= failure
        }
        lost = affected.filter { verdicts[$0]?.contains { $0.status == .up } == false }
        for standby in affected where !earlier.contains(standby) || lost.contains(standby) {
            deferredUntil[standby] = now + upstream.recoveryGrace
        }
    }
}

extension Upstream {
    /// How long backends that have failed together get to follow the first one back.
    var recoveryGrace: Nanoseconds { .seconds(5) + (health.map { $0.interval * UInt64($0.rise) } ?? .zero) }
}
