import HTTP
import Model
import Posix
import Synchronization
import TLS

/// Gives workers the verdicts on their open connections. A process that an upgrade has replaced learns of no more
/// changes, so it collects its admissions here, and the node's current process judges them.
package final class AdmissionService: Sendable {
    private struct Published {
        var table: RoutingTable?
        var listeners: [ListenerSettings] = []
        var version: UInt64 = 0
    }

    private struct Delegation {
        var unjudged: Set<[UInt8]> = []
        var ended: Set<[UInt8]> = []
    }

    private let signIn: SignInService
    private let workers: [WorkerHandle]
    private let published: Lock<Published> = Lock(Published())
    private let delegation: Lock<Delegation> = Lock(Delegation())
    private let isDelegating: Atomic<Bool> = Atomic(false)

    init(_ signIn: SignInService, workers: [WorkerHandle]) {
        self.signIn = signIn
        self.workers = workers
    }

    /// Call this after the workers were sent the table. Most tables differ only in their backends, and start no sweep.
    func adopt(_ table: RoutingTable) {
        let previous: RoutingTable? = published.withLock { published in exchange(&published.table, with: table) }
        if previous?.routes !== table.routes || previous?.consumers !== table.consumers
            || previous?.listeners != table.listeners
        {
            rulesDidChange()
        }
    }

    /// Call this after the workers were sent the settings.
    func adopt(_ listeners: [ListenerSettings]) {
        published.withLock { $0.listeners = listeners }
        rulesDidChange()
    }

    func rulesDidChange() {
        published.withLock { $0.version = .random(in: 1 ... .max) }
        sweep()
    }

    private func sweep() { for worker in workers { worker.post(.sweepAdmissions) } }

    func upholds(_ admission: Admission, by table: RoutingTable, _ fields: borrowing HeaderFieldTable) -> Bool {
        guard isDelegating.load(ordering: .relaxed) else {
            return AdmissionRules(table: table, signIn: signIn).uphold(admission, fields)
        }
        let bytes: [UInt8] = admission.encoded()
        return delegation.withLock { delegation in
            if delegation.ended.contains(bytes) { return false }
            delegation.unjudged.insert(bytes)
            return true
        }
    }

    /// Returns the value for `TunnelOrigin.admission`.
    func export(_ admission: Admission?) -> [UInt8] {
        guard let admission, admission.route != nil else { return [] }
        return admission.encodedForTunnel
    }

    // MARK: - In the current process

    /// Returns the admissions of a replaced process that have ended, and a number that changes with the rules.
    package func judge(_ admissions: [[UInt8]]) -> (ended: [[UInt8]], version: UInt64) {
        let current: Published = published.withLock { $0 }
        guard let table = current.table, !admissions.isEmpty else { return ([], current.version) }
        let rules: AdmissionRules = AdmissionRules(table: table, signIn: signIn)
        let fields: HeaderFieldTable = HeaderFieldTable()
        var ended: [[UInt8]] = []
        for bytes in admissions {
            guard let admission = try? Admission(decoding: bytes) else { continue }
            let isTrusted: Bool =
                admission.handshake?.isAdmitted(on: admission.listener, among: current.listeners) ?? true
            if !isTrusted || !rules.uphold(admission, fields) { ended.append(bytes) }
        }
        return (ended, current.version)
    }

    // MARK: - In a replaced process

    /// Makes the workers offer all their admissions to `takeUnjudged`.
    package func collect() {
        isDelegating.store(true, ordering: .relaxed)
        sweep()
    }

    /// Returns at most `Admission.maxBytes` in total.
    package func takeUnjudged() -> [[UInt8]] {
        delegation.withLock { delegation in
            var batch: [[UInt8]] = []
            var room: Int = Admission.maxBytes
            for bytes in delegation.unjudged {
                guard bytes.count <= room else { break }
                batch.append(bytes)
                room -= bytes.count
            }
            delegation.unjudged.subtract(batch)
            return batch
        }
    }

    package func end(_ admissions: [[UInt8]]) {
        if admissions.isEmpty { return }
        delegation.withLock { $0.ended.formUnion(admissions) }
        sweep()
    }
}
