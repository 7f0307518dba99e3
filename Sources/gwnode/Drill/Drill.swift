import Gateway
import Glibc
import Posix

enum DrillError: Error {
    case interrupted
    case failed(String)
}

/// Receives the signals that interrupt a drill. They are checked whenever the drill waits.
final class DrillSignalHandler {
    private let signals: SignalDescriptor

    init() throws(SystemError) { signals = try SignalDescriptor([SIGINT, SIGTERM, SIGHUP]) }

    func wait(milliseconds: Int32) throws(DrillError) {
        var waiting = pollfd(fd: signals.raw, events: Int16(POLLIN), revents: 0)
        if poll(&waiting, 1, milliseconds) > 0, signals.next() != nil { throw .interrupted }
    }
}

/// Runs failover tests on a live cluster. Each round injects a fault into the leader, observes the takeover, and
/// reverts the fault.
final class Drill {
    /// The time to wait for the cluster to become healthy before and after each round.
    private static let healthLimit = Nanoseconds.seconds(60)
    private static let takeoverLimit = Nanoseconds.seconds(20)
    private static let answerLimit = Nanoseconds.seconds(10)

    private let client: ClusterClient
    private let kind: DrillKind
    /// The address for test traffic. Its IP address is used only if the leader holds no virtual address.
    private let service: SocketAddress
    private let interruption: DrillSignalHandler
    /// The node processes that the drill has restarted. They are retained so that they can be reaped.
    private var started: [ChildProcess] = []

    init(_ client: ClusterClient, _ kind: DrillKind, service: SocketAddress, _ interruption: DrillSignalHandler) {
        self.client = client
        self.kind = kind
        self.service = service
        self.interruption = interruption
    }

    /// The fault that a round will inject, its target, and the cluster status before the fault.
    private struct RoundPlan {
        var status: StatusDocument
        var leader: StatusDocument.Node
        var fault: InjectedFault

        /// A virtual address that the leader holds, or nil if all are held by other nodes.
        var address: IPAddress? {
            status.virtualAddresses.first { $0.holder == leader.id }.flatMap { IPAddress($0.address) }
        }
    }

    private enum InjectedFault {
        case kill(LocalNodeProcess)
        case stop(LocalNodeProcess)
        case cut(NetworkPartition)
        case transfer
    }

    /// Runs one round. Returns its measurements, and the names of the leaders before and after it.
    func round() throws(DrillError) -> (DrillRoundResult, leaders: String) {
        let plan = try prepare()
        let nodes = plan.status.nodes.filter { !kind.isFault || $0.id != plan.leader.id }
        let places = nodes.compactMap { AdminAddress(parsing: $0.admin) }
        let watch: DrillStatusPoller
        let probe: DrillTrafficGenerator
        let service = SocketAddress(ip: plan.address ?? service.ip, port: service.port)
        do throws(SystemError) {
            probe = try DrillTrafficGenerator(service)
            watch = try DrillStatusPoller(places.map(client.asking))
        } catch { throw .failed("\(error)") }
        defer {
            probe.stop()
            watch.stop()
        }
        try waitForAnswers(of: service, probe)
        let timeline: DrillTimeline
        do throws(DrillError) {
            timeline = try watchTakeover(plan, probe, watch)
        } catch {
            mend(plan.fault)
            throw error
        }
        mend(plan.fault)
        let after = try waitUntilHealthy { [kind] status in
            let leader = status.nodes.first { $0.id == plan.leader.id }
            // The other nodes may still show the killed process's last report, so wait for a new pid.
            return status.term > plan.status.term && (kind != .kill || leader?.pid != plan.leader.pid)
        }
        let next = after.nodes.first { $0.id == after.leader }
        return (timeline.round, printable("\(plan.leader.name) -> \(next?.name ?? "?")"))
    }

    private func watchTakeover(_ plan: RoundPlan, _ probe: DrillTrafficGenerator, _ watch: DrillStatusPoller) throws(DrillError)
        -> DrillTimeline
    {
        let began = try cause(plan)
        var timeline = DrillTimeline(began: began, leader: plan.leader.id, term: plan.status.term)
        while true {
            // Read the oldest pending request first. Every older request has then completed and is collected below.
            let oldestOpen = probe.oldestOpen
            for request in probe.takeEnded() { timeline.note(request) }
            for sighting in watch.take() { timeline.note(sighting) }
            if case .stop = plan.fault, timeline.isTakenOver { mend(plan.fault) }
            if timeline.isOver(at: Instant.now(), oldestOpen: oldestOpen) { return timeline }
            if Instant.now() > began + Self.takeoverLimit {
                throw .failed("no other node took over within \(Self.takeoverLimit)")
            }
            try interruption.wait(milliseconds: 5)
        }
    }

    /// Injects the planned fault and returns the instant from which the round's times are measured.
    private func cause(_ plan: RoundPlan) throws(DrillError) -> Instant {
        let began = Instant.now()
        switch plan.fault {
        case .kill(let node): node.kill()
        case .stop(let node): node.signal(SIGSTOP)
        case .cut(let cut):
            let ports = Set(plan.status.nodes.compactMap { HostPort(parsing: $0.raft)?.port })
            do throws(NetworkPartition.PartitionError) { try cut.begin(ports) } catch { throw .failed(error.reason) }
            return Instant.now()
        case .transfer: try order(.post("/v1/leader/transfer", MemberCommands.encoded(LeadershipMoveDocument(to: nil))))
        }
        return began
    }

    private func mend(_ fault: InjectedFault) {
        switch fault {
        case .kill(let node):
            do throws(SystemError) {
                if let process = try node.startAgain() { started.append(process) }
            } catch {
                Terminal.complain("cannot restart the killed node: \(error)")
            }
        case .stop(let node): node.signal(SIGCONT)
        case .cut(let cut): cut.mend()
        case .transfer: break
        }
    }

    // MARK: Before the fault

    /// Waits until the cluster is healthy. If the fault needs a local process, first transfers leadership to a node on
    /// this machine.
    private func prepare() throws(DrillError) -> RoundPlan {
        let status = try waitUntilHealthy { _ in true }
        guard let leader = status.nodes.first(where: { $0.id == status.leader }) else {
            throw .failed("there is no leader")
        }
        if !kind.isFault { return RoundPlan(status: status, leader: leader, fault: .transfer) }
        let node: LocalNodeProcess
        do throws(CommandError) { node = try Self.victim(status, kind) } catch {
            throw .failed(error.lines.joined(separator: "; "))
        }
        guard node.id == leader.id else {
            do throws(CommandError) { _ = try client.transferLeadership(from: status, to: node.id) } catch {
                throw .failed(error.lines.joined(separator: "; "))
            }
            return try prepare()
        }
        return RoundPlan(status: status, leader: leader, fault: try fault(of: node))
    }

    private func fault(of node: LocalNodeProcess) throws(DrillError) -> InjectedFault {
        switch kind {
        case .kill: return .kill(node)
        case .stop: return .stop(node)
        case .cut:
            do throws(NetworkPartition.PartitionError) { return .cut(try NetworkPartition()) } catch { throw .failed(error.reason) }
        case .transfer: return .transfer
        }
    }

    /// Returns the process to inject the fault into: the leader if it runs on this machine, or else a local voter.
    static func victim(_ status: StatusDocument, _ kind: DrillKind) throws(CommandError) -> LocalNodeProcess {
        let voters = status.nodes.filter { node in
            node.member == .voter && node.alive
                && (node.id == status.leader || !node.drained && status.isEligible(node))
        }
        var reasons: [String] = []
        for node in voters.filter({ $0.id == status.leader }) + voters.filter({ $0.id != status.leader }) {
            do throws(LocalNodeProcess.UnusableProcessError) { return try LocalNodeProcess(node, cluster: status.cluster) } catch {
                reasons.append("\(node.name) \(error.reason)")
            }
        }
        throw CommandError(
            .failure,
            printable(
                "\(kind.rawValue) needs a voter's process on this machine: \(reasons.joined(separator: "; ")). "
                    + "Run it on a node as root, or use --kind transfer"))
    }

    private func order(_ call: AdminClientRequest) throws(DrillError) {
        do throws(CommandError) { _ = try client.ask(call) } catch {
            throw .failed(error.lines.joined(separator: "; "))
        }
    }

    private func waitForAnswers(of service: SocketAddress, _ probe: DrillTrafficGenerator) throws(DrillError) {
        let deadline = Instant.now() + Self.answerLimit
        var answers = 0
        while answers < 20 {
            for request in probe.takeEnded() { answers = request.isAnswered ? answers + 1 : 0 }
            if Instant.now() > deadline {
                throw .failed(
                    "http://\(service)/ does not respond; is this machine on the same network?")
            }
            try interruption.wait(milliseconds: 10)
        }
    }

    private func waitUntilHealthy(_ isAsWanted: (StatusDocument) -> Bool) throws(DrillError) -> StatusDocument {
        let deadline = Instant.now() + Self.healthLimit
        while true {
            for process in started { _ = process.poll() }
            let status = try? client.status()
            if let status, Self.isHealthy(status), isAsWanted(status) { return status }
            if Instant.now() > deadline {
                let state = status.map { ClusterHealth($0).line } ?? "no node responds"
                throw .failed("the cluster was not healthy after \(Self.healthLimit): \(state)")
            }
            try interruption.wait(milliseconds: 50)
        }
    }

    /// Returns whether there is a leader with a quorum, all nodes are up, and all virtual addresses are held. Backend
    /// health is ignored.
    private static func isHealthy(_ status: StatusDocument) -> Bool {
        status.quorum && status.leader != nil && status.nodes.allSatisfy(\.alive)
            && status.virtualAddresses.allSatisfy { $0.holder != nil }
    }
}
