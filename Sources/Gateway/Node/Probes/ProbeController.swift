import Admin
import Configuration
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization

/// Lets all reachable nodes try what is new in a configuration, and answers the other nodes' questions. Its thread only
/// keeps the deadlines. Probes run on further threads, because a disk or a name server can hold them up.
final class ProbeController: Sendable {
    typealias Completion = @Sendable (ProbeReport) -> Void

    private enum Event: Sendable {
        indirect case start(ConfigurationDifference, Completion)
        case message([UInt8], from: NodeID)
        case localAnswer(ProbeMessage)
        case stop
    }

    private struct Pending {
        var report = ProbeReport()
        var awaited: [NodeID: String] = [:]
        let deadline: Instant
        let completion: Completion

        mutating func add(_ results: [ProbeResult]?, from node: NodeID) {
            guard let name = awaited.removeValue(forKey: node) else { return }
            if let results { report.results[name] = results } else { report.skipped[name] = "busy" }
        }

        func finish() {
            var report = report
            for name in awaited.values { report.skipped[name] = "no answer in time" }
            completion(report)
        }
    }

    private static let timeout = Nanoseconds.milliseconds(1800)
    private static let revisionTimeout = Nanoseconds.milliseconds(300)
    private static let maxThreads = 8

    private let prober: LocalProber
    private let view: SharedClusterStateView
    private let send: @Sendable ([UInt8], NodeID) -> Void
    private let events: Mailbox<Event>
    private let thread = Lock<Posix.Thread?>(nil)
    private let runningThreads = Atomic(0)

    init(_ prober: LocalProber, view: SharedClusterStateView, send: @escaping @Sendable ([UInt8], NodeID) -> Void)
        throws(SystemError)
    {
        self.prober = prober
        self.view = view
        self.send = send
        events = try Mailbox(capacity: 256)
        let started = try Posix.Thread(name: "probes") { [self] in run() }
        thread.withLock { $0 = started }
    }

    private var localID: NodeID { prober.node.node.id }

    /// Completes at once if nothing is new. Returns false, and never completes, if the node is overloaded.
    func probe(_ difference: ConfigurationDifference, _ completion: @escaping Completion) -> Bool {
        guard ProbePlan(difference).isEmpty else { return events.post(.start(difference, completion)) }
        completion(ProbeReport())
        return true
    }

    func enqueue(_ message: [UInt8], from node: NodeID) { events.post(.message(message, from: node)) }

    func stop() {
        events.post(blocking: .stop)
        thread.withLock { $0.take() }?.join()
    }

    private func run() {
        var pending: [UInt32: Pending] = [:]
        // An answer to a question of this node's previous process must not fit.
        var lastNumber = UInt32.random(in: 0 ... .max)
        while true {
            events.wait(until: pending.values.map(\.deadline).min() ?? .distantFuture)
            for event in events.drain() {
                switch event {
                case .start(let difference, let completion):
                    lastNumber &+= 1
                    pending[lastNumber] = start(difference, as: lastNumber, completion)
                case .localAnswer(let answer): pending[answer.number]?.add(answer.results, from: localID)
                case .message(let bytes, let peer):
                    guard let message = ProbeMessage.decoded(bytes) else { continue }
                    if let question = message.question {
                        answer(question, as: message.number, to: peer)
                    } else {
                        pending[message.number]?.add(message.results, from: peer)
                    }
                case .stop:
                    for round in pending.values { round.finish() }
                    return
                }
            }
            for (number, round) in pending where round.awaited.isEmpty || Instant.now() >= round.deadline {
                pending[number] = nil
                round.finish()
            }
        }
    }

    private func start(_ difference: ConfigurationDifference, as number: UInt32, _ completion: @escaping Completion)
        -> Pending
    {
        var round = Pending(
            awaited: [localID: prober.node.node.name], deadline: .now() + Self.timeout, completion: completion)
        probeInBackground({ difference }) { [events] results in
            events.post(.localAnswer(ProbeMessage(number: number, results: results)))
        }
        guard let view = view.current else { return round }
        let question = ProbeMessage.Question(
            difference.states.map(\.sources), revision: difference.states.old.revision.number)
        let message = ProbeMessage(number: number, question: question).encoded()
        let reachable = view.reachable(at: .now())
        for member in MemberDirectory(of: view, prober.node).members where member.id != localID {
            if !reachable.contains(member.id) {
                round.report.skipped[member.name] = "unreachable"
            } else if let message {
                round.awaited[member.id] = member.name
                send(message, member.id)
            } else {
                round.report.skipped[member.name] = "the change is too large"
            }
        }
        return round
    }

    private func answer(_ question: ProbeMessage.Question, as number: UInt32, to peer: NodeID) {
        probeInBackground({ self.difference(in: question) }) { [send] results in
            if let answer = ProbeMessage(number: number, results: results).encoded() { send(answer, peer) }
        }
    }

    private func difference(in question: ProbeMessage.Question) -> ConfigurationDifference? {
        let revision = ConfigurationRevision(question.revision)
        sleep(until: .now() + Self.revisionTimeout, checkingEvery: .milliseconds(5)) {
            view.current.map { $0.state.revision >= revision } == true
        }
        guard let state = view.current?.state, state.revision == revision else { return nil }
        let parsed = Versions(state.sources, question.applied(to: state.sources)).map {
            sources -> GatewayConfiguration? in
            if sources[PartName.main] == nil { return .empty }
            return try? AssembledConfiguration(ConfigurationFile.stored(sources), reusing: prober.dataPlane.files)
                .merged
        }
        guard let old = parsed.old, let new = parsed.new else { return nil }
        return ConfigurationDifference(Versions(old, new), Versions(state, state), router: StandaloneRouteMatcher.self)
    }

    private func probeInBackground(
        _ difference: @escaping @Sendable () -> ConfigurationDifference?,
        completion: @escaping @Sendable ([ProbeResult]?) -> Void
    ) {
        if prober.node.isWitness { return completion([]) }
        guard runningThreads.load(ordering: .relaxed) < Self.maxThreads else { return completion(nil) }
        runningThreads.add(1, ordering: .relaxed)
        do throws(SystemError) {
            try Posix.Thread(name: "probe") { [self] in
                completion(FileDeadline.enforce { difference().map(prober.run) })
                runningThreads.subtract(1, ordering: .relaxed)
            }.detach()
        } catch {
            runningThreads.subtract(1, ordering: .relaxed)
            completion(nil)
        }
    }
}
