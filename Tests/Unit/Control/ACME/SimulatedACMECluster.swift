import Control
import HTTP
import Model
import Posix
import Raft
import State
import TLS
import Testing

/// Three nodes' ACME managers with one replicated state, one ACME server and one DNS zone, in simulated time.
final class SimulatedACMECluster {
    /// 2030-01-01T00:00:00Z.
    static let epoch = WallTime(secondsSince1970: 1_893_456_000)

    let server = SimulatedACMEServer()
    private(set) var state = ClusterState()
    private(set) var now = Instant.zero
    private(set) var zone: Set<DNSChallengeRecord> = []
    private(set) var leaderChanges: [Instant] = []
    private(set) var warnings: [String] = []
    private(set) var failureCount = 0
    /// The failures that a leader has logged and that have not reached the replicated state, by name.
    private(set) var unrecordedFailures: [String: Instant] = [:]
    /// The error of the nodes' wall clocks.
    var clockErrorSeconds: Int64 = 0
    var unreachableNode: NodeID?
    var losesProposal: () -> Bool = { false }
    var dnsFailure: (ACMETask.DNSOperation) -> String? = { _ in nil }
    private let key = SealingKey.random()
    private var managers: [ACMEManager] = []
    private var names: [ACMEManagedName] = []

    init(_ names: [ACMEManagedName]) {
        _ = state.apply(.raiseLevel(.newest, author: "test", at: Self.epoch))
        self.names = names
        restart()
    }

    static func name(_ name: String, _ change: (inout ACMESettings) -> Void = { _ in }) -> ACMEManagedName {
        var settings = ACMESettings()
        change(&settings)
        return ACMEManagedName(name: name, directory: SimulatedACMEServer.directory, settings: settings)
    }

    var certificates: ReplicatedACMEState { state.certificates }
    var problems: [ClusterProblem] { managers[leader].problems(inputs) }
    private var leader: Int { leaderChanges.count % managers.count }
    private var trueTime: WallTime { Self.epoch + (now - Instant.zero) }

    private var inputs: ACMEInputs {
        var marks: [NodeID: UInt64?] = [NodeID(1): certificates.challengeMark, NodeID(2): certificates.challengeMark]
        if let unreachableNode { marks.updateValue(nil, forKey: unreachableNode) }
        return ACMEInputs(
            state, term: Term(UInt64(leaderChanges.count)), challengeMarks: marks, now: now,
            wallTime: WallTime(millisecondsSince1970: trueTime.millisecondsSince1970 + clockErrorSeconds * 1000))
    }

    func configure(_ names: [ACMEManagedName]) {
        self.names = names
        for index in managers.indices { managers[index].configure(names, challenges: [.http]) }
    }

    func changeLeader() {
        leaderChanges.append(now)
        unrecordedFailures = [:]
    }

    /// Makes all nodes forget what is not replicated.
    func restart() {
        managers = (0..<3).map { _ in ACMEManager { _ in [1] } }
        configure(names)
        changeLeader()
    }

    /// Runs for the given time, or until `isDone`, which is asked after every update. Idle time passes in long steps.
    func run(seconds: UInt64, until isDone: () -> Bool = { false }) throws {
        let end = now + .seconds(seconds)
        var idleSeconds: UInt64 = 1
        while now < end, !isDone() {
            var effects: [ACMEEffect] = []
            for index in managers.indices {
                effects += managers[index].update(inputs, key: index == leader ? key : nil)
            }
            for effect in effects { try perform(effect) }
            now = now + (effects.isEmpty ? .seconds(idleSeconds) : .milliseconds(20))
            idleSeconds = effects.isEmpty ? min(idleSeconds * 2, 30) : 1
        }
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    private func perform(_ effect: ACMEEffect) throws {
        switch effect {
        case .perform(.http(let request, _), let id):
            managers[leader].complete(id, with: .http(server.respond(to: request, at: now, trueTime)))
        case .perform(.dns(let operation, _), let id): managers[leader].complete(id, with: perform(operation))
        case .propose(let change):
            let command = ClusterStateCommand.changeCertificates(change)
            if losesProposal() { return }
            _ = state.apply(try ClusterStateCommand(decoding: command.encoded()))
            if case .failed(let name, let record, _) = change.change, certificates.failures[name] == record {
                unrecordedFailures[name] = nil
            }
        case .failed(let name, _):
            unrecordedFailures[name] = unrecordedFailures[name] ?? now
            failureCount += 1
        case .warning(let text): warnings.append(text)
        case .ordered, .issued: break
        }
    }

    private func perform(_ operation: ACMETask.DNSOperation) -> ACMETask.Outcome {
        // An update may take effect although it is reported as failed.
        if case .add(let record) = operation {
            #expect(certificates.dnsRecords[record] != nil, "no other leader would remove it")
            zone.insert(record)
        }
        if let reason = dnsFailure(operation) { return .failed(reason) }
        if case .remove(let record) = operation { zone.remove(record) }
        guard case .findRecordName(let name) = operation else { return .done }
        return .recordName("_acme-challenge." + name.replacing("*.", with: ""))
    }
}
