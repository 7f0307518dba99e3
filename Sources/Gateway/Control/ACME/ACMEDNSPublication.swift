import Model
import Posix
import State

/// Publishes the TXT records of an order's dns-01 challenges. Each record is replicated before it is added, so that any
/// leader can remove it.
struct ACMEDNSPublication {
    private enum Stage {
        case findingName
        case recording(index: Int)
        case adding(index: Int)
        case checking(index: Int, since: Instant)
        case settling
    }

    private static let checkInterval = Nanoseconds.seconds(2)
    private static let warningDelay = Nanoseconds.seconds(30)

    private let name: String
    private let values: [String]
    private var records: [DNSChallengeRecord] = []
    private var stage = Stage.findingName
    private var pausedUntil = Instant.zero
    private var hasWarned = false

    init(_ challenges: [ACMEChallenge], of name: String) {
        self.name = name
        values = challenges.map { DNSChallengeRecord.value(forKeyAuthorization: $0.keyAuthorization) }
    }

    /// Returns true once the CA can find all records.
    mutating func advance(
        _ settings: DNSChallengeSettings, _ operations: inout ACMEOperations, _ inputs: ACMEInputs
    ) throws(ACMEError) -> Bool {
        let activity = ACMEOperations.Activity.order(name: name)
        while inputs.now >= pausedUntil {
            switch stage {
            case .findingName:
                guard let outcome = operations.outcome(of: .dns(.findRecordName(name), settings), for: activity) else {
                    return false
                }
                guard case .recordName(let owner) = outcome else { throw .dnsFailed(outcome.failure ?? "no name") }
                records = values.map { DNSChallengeRecord(name: owner, value: $0) }
                stage = .recording(index: 0)
            case .recording(records.count):
                stage = .checking(index: 0, since: inputs.now)
            case .recording(let index):
                switch operations.record(.addDNSRecord(records[index], name: name), for: activity, inputs) {
                case .pending: return false
                case .refused(let refusal): throw .dnsFailed("\(refusal)")
                case .done: stage = .adding(index: index)
                }
            case .adding(let index):
                guard let outcome = operations.outcome(of: .dns(.add(records[index]), settings), for: activity) else {
                    return false
                }
                if let reason = outcome.failure { throw .dnsFailed(reason) }
                stage = .recording(index: index + 1)
            case .checking(records.count, _): (stage, pausedUntil) = (.settling, inputs.now + settings.wait)
            case .checking(let index, let since):
                let task = ACMETask.dns(.checkPropagation(records[index]), settings)
                guard let outcome = operations.outcome(of: task, for: activity) else { return false }
                if let reason = outcome.failure {
                    guard inputs.now < since + settings.timeout else { throw .dnsFailed(reason) }
                    if !hasWarned, inputs.now >= since + Self.warningDelay {
                        hasWarned = true
                        operations.effects.append(.warning("still waiting for the TXT record of \(name): \(reason)"))
                    }
                    pausedUntil = inputs.now + Self.checkInterval
                } else {
                    stage = .checking(index: index + 1, since: since)
                }
            case .settling: return true
            }
        }
        return false
    }
}

extension ACMETask.Outcome {
    var failure: String? {
        if case .failed(let reason) = self { return reason }
        return nil
    }
}
