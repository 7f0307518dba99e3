import Posix
import Raft
import VirtualIP

/// A deterministic simulation of the rules for holding an address without a quorum. It runs the real Raft core,
/// `LoneHolder` and address manager over simulated gates, a router, and separate networks for Raft and ARP.
package struct LoneSimulation {
    static let address = IPAddress(v4: 0x0a00_0064)
    private static let faultCount = 5

    enum Event {
        case message(RaftMessage, from: NodeID)
        case heard(LoneHolder.Observation)
    }

    /// The direction from one node to another.
    struct Link: Hashable {
        var from: Int
        var to: Int
    }

    /// Whether the cluster has `withoutQuorum: "hold"`.
    let isEnabled: Bool
    var random: RandomSource
    var now = Instant.zero + .seconds(1000)
    var nodes: [LoneNode]
    var raftCuts: Set<Link> = []
    var arpCuts: Set<Link> = []
    /// The node to which the router sends the address's traffic.
    var routerTarget: Int?
    var lastFault = Instant.zero
    /// The node that must answer for the address at all times, if any.
    var requiredHolder: Int?
    var overlaps: [Link: Instant] = [:]
    var lastAnswered = Instant.zero
    /// The last time at which the address did not have exactly one holder.
    var lastUnsettled = Instant.zero
    private var queue: [(at: Instant, node: Int, event: Event)] = []
    package internal(set) var violation: String?
    package internal(set) var counts: [String: Int] = [:]

    package init(seed: UInt64) {
        random = RandomSource(seed: seed)
        isEnabled = seed % 5 != 0
        let voters = (1...[2, 2, 3, 3, 5][Int(random.below(5))]).map { NodeID(UInt64($0)) }
        nodes = voters.map { LoneNode($0, Membership(voters: voters)) }
    }

    /// Returns a description of the first violation, or nil if the run passed.
    package mutating func run() -> String? {
        for node in nodes.indices { start(node) }
        lastFault = now
        advance(by: .milliseconds(500))
        if isEnabled, nodes.count == 2 { loseAndRegainStandby() }
        isolateHolderAndReconnect()
        for _ in 0..<Self.faultCount {
            if random.below(3) == 0 { repair() }
            for _ in 0...random.below(UInt32(nodes.count)) { injectFault() }
            lastFault = now
            advance(by: .milliseconds([30, 300, 3000, 3000][Int(random.below(4))]))
        }
        return violation
    }

    mutating func advance(by span: Nanoseconds) {
        let end = now + span
        while violation == nil, now < end {
            let wake = nodes.lazy.filter { $0.process == .running }.map(\.wakeAt).min() ?? .distantFuture
            // The step is limited so that the invariants are also checked while all processes are stopped.
            now = max(now, min(wake, queue.first?.at ?? .distantFuture, end, now + .milliseconds(20)))
            while let next = queue.first, next.at <= now {
                queue.removeFirst()
                handle(next.event, at: next.node)
            }
            for node in nodes.indices where nodes[node].process == .running && nodes[node].wakeAt <= now {
                nodes[node].core.tick(at: now)
                turn(node)
            }
            checkInvariants()
        }
    }

    mutating func start(_ node: Int) {
        nodes[node].start(seed: random.next(), isEnabled: isEnabled, at: now)
        turn(node)
    }

    /// All events take equally long, so the queue stays sorted.
    mutating func schedule(_ event: Event, for node: Int) { queue.append((now + .microseconds(200), node, event)) }

    mutating func handle(_ event: Event, at node: Int) {
        if nodes[node].process == .stopped { nodes[node].deferredEvents.append(event) }
        guard nodes[node].process == .running else { return }
        switch event {
        case .message(let message, let sender): nodes[node].core.step(message, from: sender, at: now)
        case .heard(let observation):
            if observation == .routerAnswer { nodes[node].routerAnsweredAt = now }
            if case .releaseNotice = observation { nodes[node].noticeAt = now }
            nodes[node].holder.record(observation, of: Self.address, at: now)
        }
        turn(node)
    }

    mutating func turn(_ node: Int) {
        let connected = nodes.indices.filter {
            $0 != node && nodes[$0].process != .none && !raftCuts.contains(Link(from: $0, to: node))
        }.map { nodes[$0].id }
        repeat {
            for outgoing in nodes[node].processReady(at: now) { send(outgoing, from: node) }
            let didAnswer = nodes[node].answers(at: now)
            let packets = nodes[node].turn(connected: connected, at: now)
            if !didAnswer, nodes[node].answers(at: now) {
                checkClaim(by: node)
                send(.announcement(Self.address), from: node)
            }
            for packet in packets { send(packet, from: node) }
        } while nodes[node].core.hasPendingOutput
        nodes[node].wakeAt = max(nodes[node].nextDeadline, now + .microseconds(100))
    }

    private mutating func send(_ outgoing: OutgoingMessage, from sender: Int) {
        checkMessage(outgoing.message, from: sender)
        let receiver = Int(outgoing.to.number) - 1
        guard !raftCuts.contains(Link(from: sender, to: receiver)) else { return }
        schedule(.message(outgoing.message, from: nodes[sender].id), for: receiver)
    }

    func neighbours(of node: Int) -> [Int] {
        nodes.indices.filter { $0 != node && !arpCuts.contains(Link(from: node, to: $0)) }
    }

    private mutating func send(_ packet: LoneHolder.Packet, from sender: Int) {
        switch packet {
        case .routerQuery: if nodes[sender].hasUplink { schedule(.heard(.routerAnswer), for: sender) }
        case .announcement:
            if nodes[sender].hasUplink { routerTarget = sender }
            for node in neighbours(of: sender) { schedule(.heard(.holder(mac: [UInt8(sender)])), for: node) }
        case .probe:
            // A quarter of the probes is lost, but never three in a row.
            let isLost = nodes[sender].lostProbes < 2 && random.below(4) == 0
            nodes[sender].lostProbes = isLost ? nodes[sender].lostProbes + 1 : 0
            for node in neighbours(of: sender) where !isLost {
                schedule(.heard(.probe), for: node)
                if nodes[node].answers(at: now) { schedule(.heard(.holder(mac: [UInt8(node)])), for: sender) }
            }
        }
    }
}
