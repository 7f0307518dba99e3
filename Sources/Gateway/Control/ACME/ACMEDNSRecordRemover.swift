import Model
import Posix
import State

/// Removes the TXT records that no order needs any more, one at a time, whichever leader added them.
struct ACMEDNSRecordRemover {
    /// With the usual backoff, these attempts take about a day.
    private static let maxAttempts: UInt32 = 30

    /// The record that is being removed. Its name must not be ordered meanwhile, because that may add it again.
    private(set) var current: (record: DNSChallengeRecord, name: String, isFinished: Bool)?
    private(set) var failures: [DNSChallengeRecord: (count: UInt32, reason: String, pause: ACMEPause)] = [:]

    mutating func stopLeading() { current = nil }

    mutating func update(
        _ operations: inout ACMEOperations, _ inputs: ACMEInputs, isNeeded: (_ name: String) -> Bool,
        settings: (_ name: String) -> DNSChallengeSettings?
    ) {
        let records = inputs.state.dnsRecords
        failures = failures.filter { records[$0.key] != nil }
        while true {
            if current == nil {
                let removable = records.filter { !isNeeded($1) && failures[$0]?.pause.isOver(inputs) != false }
                let next = removable.min { ($0.value, $0.key.value) < ($1.value, $1.key.value) }
                current = next.map { ($0.key, $0.value, false) }
            }
            guard let (record, name, isFinished) = current else { return }
            if isFinished {
                if case .pending = operations.record(.forgetDNSRecord(record), for: .recordRemoval, inputs) { return }
                current = nil
                if records[record] != nil { return }
            } else if let settings = settings(name) {
                guard let outcome = operations.outcome(of: .dns(.remove(record), settings), for: .recordRemoval) else {
                    return
                }
                finish(record, failure: outcome.failure, &operations, inputs)
            } else {
                operations.cancel(.recordRemoval)
                finish(record, failure: "no listener has acme.dns", &operations, inputs)
            }
        }
    }

    private mutating func finish(
        _ record: DNSChallengeRecord, failure: String?, _ operations: inout ACMEOperations, _ inputs: ACMEInputs
    ) {
        current?.isFinished = true
        guard let failure else { return }
        let count = (failures[record]?.count ?? 0) + 1
        let isLast = count >= Self.maxAttempts
        let advice = isLast ? "remove the value \(record.value) yourself" : "retrying later"
        operations.effects.append(.warning("cannot remove a TXT record of \(record.name): \(failure); \(advice)"))
        if isLast { return }
        failures[record] = (count, failure, ACMEPause(ACMEBackoff.pause(afterFailures: count), inputs))
        current = nil
    }
}
