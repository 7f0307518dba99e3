import Admin
import Glibc
import HTTP
import Model
import Node
import Posix
import State
import VirtualIP

enum FailoverDrillError: Error {
    case interrupted
    case failed(String)
}

/// Receives the signals that interrupt a failover drill. They are checked whenever the drill waits.
final class DrillSignalHandler {
    private let signals: SignalDescriptor

    init() throws(SystemError) { signals = try SignalDescriptor([SIGINT, SIGTERM, SIGHUP]) }

    func wait(milliseconds: Int32) throws(FailoverDrillError) {
        if signals.waitForSignal(withinMilliseconds: milliseconds) { throw .interrupted }
    }
}

/// Runs failover tests on a live cluster. Each round injects a fault into the leader, observes the takeover, and
/// reverts the fault.
final class FailoverDrill {
    /// The time to wait for the cluster to become healthy before and after each fault that a failover drill injects.
    private static let healthTimeout = Nanoseconds.seconds(60)
    private static let takeoverTimeout = Nanoseconds.seconds(20)
    private static let responseTimeout = Nanoseconds.seconds(10)
    /// How long connections are idle before the fault. The guard and the other nodes know them after 0.2 s.
    private static let idlePeriodMilliseconds: Int32 = 400

    private let client: ClusterAdminClient
    private let kind: DrillFaultKind
    /// The listeners to test. If the leader holds a virtual address, that replaces their IP address.
    private var listeners: [DrillListener]
    private let connectionCount: Int
    private var isFirstRound = true
    private let signalHandler: DrillSignalHandler
    /// The node processes that the failover drill has killed and restarted. They are retained so that they can be
    /// reaped.
    private var restartedNodes: [ChildProcess] = []

    init(
        _ client: ClusterAdminClient, _ kind: DrillFaultKind, listeners: [DrillListener], connections: Int,
        _ signalHandler: DrillSignalHandler
    ) {
        self.client = client
        self.kind = kind
        self.listeners = listeners
        connectionCount = connections
        self.signalHandler = signalHandler
    }

    /// The plan for one round of a failover drill: the fault to inject, the leader that it targets, and the cluster
    /// status before the fault.
    private struct RoundPlan {
        var status: StatusDocument
        var leader: StatusDocument.Node
        var fault: InjectedFault

        /// The virtual addresses that the leader holds.
        var addresses: [IPAddress] {
            status.virtualAddresses.filter { $0.holder == leader.id }.compactMap { IPAddress($0.address) }
        }
    }

    private enum InjectedFault {
        case kill(LocalNodeProcess)
        case stop(LocalNodeProcess)
        case cut(NetworkPartitionInjector)
        case transfer(to: UInt64?)
    }

    /// Runs one round of the failover drill: injects a fault, measures the takeover and reverts the fault. Returns the
    /// measurements, and the names of the leaders before and after.
    func runRound() throws(FailoverDrillError) -> (FailoverDrillRoundResult, from: String, to: String?) {
        let plan = try prepare()
        let nodes = plan.status.nodes.filter { !kind.isFault || $0.id != plan.leader.id }
        let endpoints = nodes.compactMap { AdminAddress(parsing: $0.admin) }
        var clients: [DrillClients] = []
        defer { for listenerClients in clients { listenerClients.stop() } }
        try startClients(plan, &clients)
        let poller: DrillStatusPoller
        do throws(SystemError) {
            // The addresses of the other admin APIs may work only on their own machines.
            poller = try DrillStatusPoller(kind.isFault ? endpoints.map(client.targeting) : [client])
        } catch { throw .failed("\(error)") }
        defer { poller.stop() }
        try signalHandler.wait(milliseconds: Self.idlePeriodMilliseconds)
        for listenerClients in clients { listenerClients.removeClosedConnections() }
        let result: FailoverDrillRoundResult
        do throws(FailoverDrillError) {
            result = try watchTakeover(plan, clients, poller)
        } catch {
            revert(plan.fault)
            throw error
        }
        revert(plan.fault)
        let after = try waitUntilHealthy { [kind] status in
            let leader = status.nodes.first { $0.id == plan.leader.id }
            // The failover is complete once the term has risen. A killed leader must also have restarted with a new
            // pid, because other nodes may still show the old process as alive.
            return status.term > plan.status.term && (kind != .kill || leader?.pid != plan.leader.pid)
        }
        let next = after.nodes.first { $0.id == after.leader }
        return (result, plan.leader.name, next?.name)
    }

    private func watchTakeover(_ plan: RoundPlan, _ clients: [DrillClients], _ poller: DrillStatusPoller)
        throws(FailoverDrillError) -> FailoverDrillRoundResult
    {
        let faultTime = try injectFault(plan)
        var timelines = clients.map { _ in
            FailoverDrillTimeline(faultTime: faultTime, leader: plan.leader.id, term: plan.status.term)
        }
        while true {
            for sample in poller.takeSamples() {
                for index in timelines.indices { timelines[index].record(sample) }
            }
            let mustLast = (kind == .stop || kind == .cut) && timelines[0].isFaultTooBrief(at: .now())
            if case .stop = plan.fault, timelines[0].isTakenOver, !mustLast { revert(plan.fault) }
            let waiting = clients.indices.filter { !clients[$0].update(&timelines[$0]) }
            if waiting.isEmpty, !mustLast { break }
            if let index = waiting.first, Instant.now() > faultTime + Self.takeoverTimeout {
                throw .failed("no other node took over \(clients[index].listener.url) within \(Self.takeoverTimeout)")
            }
            try signalHandler.wait(milliseconds: 5)
        }
        var result = timelines[0].result
        for (listenerClients, timeline) in zip(clients, timelines) {
            result.listeners.append(try listenerClients.result(timeline))
        }
        return result
    }

    /// Injects the planned fault into the leader and returns the instant from which the failover times are measured.
    private func injectFault(_ plan: RoundPlan) throws(FailoverDrillError) -> Instant {
        let faultTime = Instant.now()
        switch plan.fault {
        case .kill(let node): node.kill()
        case .stop(let node): node.signal(SIGSTOP)
        case .cut(let cut):
            let ports = Set(plan.status.nodes.compactMap { HostPort(parsing: $0.raft)?.port })
            do throws(NetworkPartitionInjector.PartitionError) { try cut.start(ports) } catch {
                throw .failed(error.reason)
            }
            return Instant.now()
        case .transfer(let target):
            try send(.post("/v1/leader/transfer", json: LeadershipMoveDocument(to: target)))
        }
        return faultTime
    }

    private func revert(_ fault: InjectedFault) {
        switch fault {
        case .kill(let node):
            do throws(SystemError) {
                if let process = try node.restart() { restartedNodes.append(process) }
            } catch {
                Terminal.writeError("cannot restart the killed node: \(error)")
            }
        case .stop(let node): node.signal(SIGCONT)
        case .cut(let cut): cut.heal()
        case .transfer: break
        }
    }

    // MARK: Before the fault

    /// Waits until the cluster is healthy and plans the drill's next fault. If the fault needs a local process, first
    /// transfers leadership to a node on this machine.
    private func prepare() throws(FailoverDrillError) -> RoundPlan {
        // The last round's absent voter may have left a long lease, which would slow this one down.
        let status = try waitUntilHealthy { [kind] status in
            !kind.isFault || status.longLease?.reason.isSlowdown != false
        }
        guard let leader = status.nodes.first(where: { $0.id == status.leader }) else {
            throw .failed("there is no leader")
        }
        if let obstacle = status.exclusiveAddressObstacle(toReplacing: leader.id) { throw .failed(printable(obstacle)) }
        if !kind.isFault {
            let targets = Self.remoteTargets(status)?.filter { $0 != leader.id } ?? []
            guard let target = targets.first, Self.isOnThisMachine(leader) else {
                return RoundPlan(status: status, leader: leader, fault: .transfer(to: targets.first))
            }
            return try prepare(after: status, leader: target)
        }
        if let failover = status.failover, failover.toleratedFailures == 0,
            ClusterAvailability(status).repaired.toleratedFailures > 0
        {
            throw .failed(printable("no other node could take over: \(failover.summary)"))
        }
        let node: LocalNodeProcess
        do throws(CommandError) { node = try Self.targetProcess(status, kind) } catch {
            throw .failed(error.lines.joined(separator: "; "))
        }
        guard node.id == leader.id else { return try prepare(after: status, leader: node.id) }
        return RoundPlan(status: status, leader: leader, fault: try fault(of: node))
    }

    private func prepare(after status: StatusDocument, leader: UInt64) throws(FailoverDrillError) -> RoundPlan {
        do throws(CommandError) { _ = try client.transferLeadership(from: status, to: leader) } catch {
            throw .failed(error.lines.joined(separator: "; "))
        }
        return try prepare()
    }

    private func fault(of node: LocalNodeProcess) throws(FailoverDrillError) -> InjectedFault {
        switch kind {
        case .kill: return .kill(node)
        case .stop: return .stop(node)
        case .cut:
            do throws(NetworkPartitionInjector.PartitionError) { return .cut(try NetworkPartitionInjector()) } catch {
                throw .failed(error.reason)
            }
        case .transfer: return .transfer(to: nil)
        }
    }

    /// Returns the process to inject the fault into: the leader if it runs on this machine, or else a local voter.
    static func targetProcess(_ status: StatusDocument, _ kind: DrillFaultKind) throws(CommandError) -> LocalNodeProcess
    {
        let voters = status.nodes.filter { node in
            node.member == .voter && node.alive
                && (node.id == status.leader || !node.drained && !status.isWitness(node))
        }
        var reasons: [String] = []
        for node in voters.filter({ $0.id == status.leader }) + voters.filter({ $0.id != status.leader }) {
            do throws(LocalNodeProcess.UnusableProcessError) {
                return try LocalNodeProcess(node, cluster: status.cluster)
            } catch {
                reasons.append("\(node.name) \(error.reason)")
            }
        }
        throw CommandError(
            .failure,
            printable(
                "\(kind.rawValue) needs a voter's process on this machine: \(reasons.joined(separator: "; ")). "
                    + "Run it on a node as root, or use --kind transfer"))
    }

    private func send(_ adminRequest: AdminClientRequest) throws(FailoverDrillError) {
        do throws(CommandError) { _ = try client.send(adminRequest) } catch {
            throw .failed(error.lines.joined(separator: "; "))
        }
    }

    /// Starts the clients of each listener. A second listener that does not respond in the first round is left out.
    private func startClients(_ plan: RoundPlan, _ clients: inout [DrillClients]) throws(FailoverDrillError) {
        for var listener in listeners {
            let served = plan.addresses.first { listener.addresses.isEmpty || listener.addresses.contains($0) }
            listener.address.ip = served ?? listener.address.ip
            // On the holder, the kernel would connect from the virtual address, which is about to leave.
            listener.source = Self.localAddresses(of: plan.leader).first { $0.isIPv4 == listener.address.ip.isIPv4 }
            do throws(FailoverDrillError) {
                clients.append(
                    try DrillClients(
                        listener, connections: connectionCount, timeout: Self.responseTimeout, signalHandler))
            } catch {
                guard case .failed(let reason) = error, isFirstRound, !clients.isEmpty else { throw error }
                Terminal.writeNotice(printable("skipping listener \(listener.name): \(reason)"))
                listeners.removeLast()
            }
        }
        isFirstRound = false
    }

    private func waitUntilHealthy(_ condition: (StatusDocument) -> Bool) throws(FailoverDrillError) -> StatusDocument {
        let deadline = Instant.now() + Self.healthTimeout
        while true {
            for process in restartedNodes { _ = process.poll() }
            let status = try? client.status()
            if let status, Self.isHealthy(status), condition(status) { return status }
            if Instant.now() > deadline {
                let state = status.map { ClusterHealth($0).line } ?? "no node responds"
                throw .failed("the cluster was not healthy after \(Self.healthTimeout): \(state)")
            }
            try signalHandler.wait(milliseconds: 50)
        }
    }

    /// Returns whether there is a leader with a quorum, all nodes are up, and all virtual addresses are held. Backend
    /// health is ignored.
    private static func isHealthy(_ status: StatusDocument) -> Bool {
        status.quorum && status.leader != nil && status.nodes.allSatisfy(\.alive)
            && !status.virtualAddresses.isEmpty && status.virtualAddresses.allSatisfy { $0.holder != nil }
    }

    /// Returns the nodes between which a drill on one of the nodes moves the addresses. Requests to or from a holder's own
    /// machine do not cross its interface, where a move holds them back, so they fail although no other client's do.
    ///
    /// - Returns: Nil if no node is on this machine, and no nodes if fewer than two others can lead.
    static func remoteTargets(_ status: StatusDocument) -> [UInt64]? {
        let candidates = status.nodes.filter { $0.member == .voter && !$0.drained && !status.isWitness($0) }
        let remote = candidates.filter { !isOnThisMachine($0) }.map(\.id)
        if remote.count == candidates.count { return nil }
        return remote.count < 2 ? [] : remote
    }

    private static func isOnThisMachine(_ node: StatusDocument.Node) -> Bool { !localAddresses(of: node).isEmpty }

    /// Returns the node's addresses that this machine has, except loopback ones.
    private static func localAddresses(of node: StatusDocument.Node) -> [IPAddress] {
        guard var netlink = try? NetlinkSocket(), let own = try? netlink.addresses().hostAddresses else { return [] }
        let addresses = (try? HostPort(parsing: node.raft)?.resolved()) ?? []
        return addresses.map(\.ip).filter { !$0.isLoopback && own.contains($0) }
    }
}
