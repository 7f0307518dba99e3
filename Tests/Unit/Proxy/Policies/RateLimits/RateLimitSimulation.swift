import Model
import Posix
import Proxy
import Raft

/// Simulates three nodes that share the rate limit of one key. Requests arrive at all nodes, messages are delayed, the
/// owner of the counts dies or changes, and each node learns of that at a different time.
struct RateLimitSimulation {
    /// A class, because an unoptimized build copies a whole struct on every access to it in an array.
    private final class LimiterNode {
        var limiter = RateLimiter()
        var coordinator: RateLimitCoordinator
        var isAlive = true
        /// The offered load in requests per second.
        var offeredRate = 0.0
        var dueRequests = 0.0
        /// Whether the node's coordinator has received input since its last turn.
        var hasWork = true
        var peers: [NodeID] = []
        var openedConnections: UInt64 = 0

        init() { coordinator = RateLimitCoordinator(limiter) { WallTime(secondsSince1970: 0) } }
    }

    private struct InFlightMessage {
        var at: Instant
        var message: RateLimitSyncMessage
        var from: Int
        var to: Int
    }

    private struct RoleChange {
        var at: Instant
        var node: Int
        var role: RateLimitCoordinator.ClusterSnapshot.Role
        /// The nodes that appear connected. This can include a dead node for a while.
        var connected: [Int]
    }

    private static let key: UInt64 = 77
    private static let step = Nanoseconds.microseconds(200)

    private let rate: RateLimit.Rate
    private var settings: GCRAParameters
    private var random: RandomSource
    private var now = Instant(nanoseconds: 1 << 40)
    private var nodes = (0..<3).map { _ in LimiterNode() }
    private var inFlight: [InFlightMessage] = []
    private var roleChanges: [RoleChange] = []
    /// No message or role change is due before this time.
    private var nextArrival = Instant.distantFuture
    private var owner = 0
    private(set) var waiting = 0

    /// The times at which requests were admitted, in order.
    private var admitted: [Instant] = []
    /// The number of requests that a single token bucket would have admitted. `idealFullAt` is when that bucket is full
    /// again.
    private(set) var ideal = 0
    private var idealFullAt = Instant.zero
    /// The level of a leaky bucket that all admitted requests fill. `excess` is the most by which it exceeded the
    /// burst.
    private var level = 0.0
    private(set) var excess = 0.0

    init(seed: UInt64, _ rate: RateLimit.Rate) {
        self.rate = rate
        settings = GCRAParameters(rate)
        random = RandomSource(seed: seed)
        if rate.reset != nil { (settings.resetsAt, settings.endDay) = (now + .seconds(86_400), 1) }
        for node in 0..<3 { applyRole(node, as: node == 0 ? .owner : .borrower(of: NodeID(1)), [0, 1, 2]) }
        changeLoad()
    }

    /// The excess that messages in flight can cause.
    var tolerance: Double { 1 + Double(rate.requests) / rate.period.seconds * 0.002 }
    var admittedCount: Int { admitted.count }
    var quotaCounts: [Int] { aliveNodes.map { nodes[$0].limiter.store.usedRequests(Self.key, settings, at: now) } }
    var deadNode: Int? { nodes.firstIndex { !$0.isAlive } }
    private var aliveNodes: [Int] { nodes.indices.filter { nodes[$0].isAlive } }

    private mutating func randomDelay(_ from: Double, _ to: Double) -> Nanoseconds {
        .microseconds(UInt64(1000 * (from + (to - from) * Double(random.below(1 << 20)) / Double(1 << 20))))
    }

    // Events.

    /// Picks a total load between a third of the limit and four times the limit. One node may get nearly all of it.
    mutating func changeLoad() {
        let total = Double(rate.requests) / rate.period.seconds * (0.3 + Double(random.below(37)) / 10)
        let shares = nodes.map { _ in Double(random.below(100)) * Double(random.below(100)) + 1 }
        for node in 0..<3 { nodes[node].offeredRate = shares[node] / shares.reduce(0, +) * total }
    }

    mutating func offer(perSecond rates: [Double]) {
        for (node, rate) in zip(nodes, rates) { node.offeredRate = rate }
    }

    /// Cuts a node that is not the owner off from the others.
    mutating func isolate(_ node: Int) {
        applyRole(node, as: .leaderless, [])
        let others = aliveNodes.filter { $0 != node }
        for other in others { applyRole(other, as: role(of: other), others) }
    }

    /// Connects an isolated node to one peer after the other. It learns of the owner last.
    mutating func reconnect(_ node: Int, restarting: Bool = false) {
        if restarting { nodes[node] = LimiterNode() }
        var peers = aliveNodes.filter { $0 != node }
        if random.below(2) == 0 { peers.reverse() }
        for (index, peer) in peers.enumerated() {
            applyRole(peer, as: role(of: peer), aliveNodes)
            applyRole(node, as: .leaderless, Array(peers[...index]))
            run(randomDelay(0, 60))
        }
        applyRole(node, as: role(of: node), aliveNodes)
    }

    /// Leaves the nodes without an owner for a while. All of them learn of the next one within a message's delay.
    mutating func suspendOwner(for span: Nanoseconds) {
        for node in aliveNodes {
            applyRole(node, as: .leaderless, aliveNodes)
            scheduleRole(span + randomDelay(0, 1), node, role(of: node), aliveNodes)
        }
    }

    private func role(of node: Int) -> RateLimitCoordinator.ClusterSnapshot.Role {
        node == owner ? .owner : .borrower(of: NodeID(UInt64(owner + 1)))
    }

    /// - Parameter isMachineFailure: Whether the whole machine dies, so that its connections appear open for a while.
    mutating func killOwner(isMachineFailure: Bool) {
        let dead = owner
        nodes[dead].isAlive = false
        inFlight.removeAll { $0.to == dead }
        // The requests that were admitted in the last 100 ms may be admitted again by the new owner.
        level = max(level - Double(admitted.reversed().prefix { now - $0 <= .milliseconds(100) }.count), 0)
        let others = aliveNodes
        owner = others[Int(random.below(2))]
        let detectionDelay = isMachineFailure ? randomDelay(20, 80) : randomDelay(0.3, 3)
        for node in others {
            scheduleRole(detectionDelay + randomDelay(0, 3), node, .leaderless, isMachineFailure ? [0, 1, 2] : others)
        }
        let electionDelay = detectionDelay + randomDelay(4, 30)
        scheduleElection(others, connected: isMachineFailure ? [0, 1, 2] : others, from: electionDelay)
        if isMachineFailure { scheduleElection(others, connected: others, from: electionDelay + .milliseconds(100)) }
    }

    /// Transfers ownership, as happens in an upgrade, a drain or at an operator's request.
    mutating func moveOwner() {
        let (previous, alive) = (owner, aliveNodes)
        owner = alive.filter { $0 != previous }[Int(random.below(UInt32(alive.count - 1)))]
        for node in alive where node == previous || random.below(3) > 0 {
            scheduleRole(randomDelay(0.2, 3), node, .leaderless, alive)
        }
        scheduleElection(alive, connected: alive, from: randomDelay(3, 6))
    }

    /// Restarts the node with empty state. It receives requests once it is connected.
    mutating func restart(_ node: Int) {
        nodes[node] = LimiterNode()
        nodes[node].isAlive = true
        for other in 0..<3 { applyRole(other, as: role(of: other), [0, 1, 2]) }
        changeLoad()
    }

    private mutating func scheduleElection(_ all: [Int], connected: [Int], from delay: Nanoseconds) {
        for node in all {
            if node == owner {
                scheduleRole(delay, node, .owner, connected)
            } else {
                scheduleRole(delay + randomDelay(0.2, 4), node, .borrower(of: NodeID(UInt64(owner + 1))), connected)
            }
        }
    }

    private mutating func scheduleRole(
        _ delay: Nanoseconds, _ node: Int, _ role: RateLimitCoordinator.ClusterSnapshot.Role, _ connected: [Int]
    ) {
        // The role changes of one node stay in order.
        let last = roleChanges.last { $0.node == node }?.at ?? now
        let arrival = max(last, now + delay)
        roleChanges.append(RoleChange(at: arrival, node: node, role: role, connected: connected))
        nextArrival = min(nextArrival, arrival)
    }

    private mutating func applyRole(_ node: Int, as role: RateLimitCoordinator.ClusterSnapshot.Role, _ connected: [Int])
    {
        let others = connected.filter { $0 != node }.map { NodeID(UInt64($0 + 1)) }
        nodes[node].openedConnections += UInt64(others.count { !nodes[node].peers.contains($0) })
        nodes[node].peers = others
        let cluster = RateLimitCoordinator.ClusterSnapshot(
            role: role, voters: 3, connectedPeers: others, openedConnections: nodes[node].openedConnections)
        nodes[node].coordinator.update(cluster, at: now)
        nodes[node].hasWork = true
    }

    /// Stops the load and runs until all waiting requests are decided.
    mutating func settle() {
        for node in 0..<3 { nodes[node].offeredRate = 0 }
        run(.milliseconds(200))
    }

    // Simulated time.

    mutating func run(_ span: Nanoseconds) {
        let end = now + span
        while now < end {
            now = now + Self.step
            if nextArrival <= now { deliver() }
            for node in 0..<3 where nodes[node].isAlive { turn(node) }
        }
    }

    private mutating func deliver() {
        for change in roleChanges where change.at <= now && nodes[change.node].isAlive {
            applyRole(change.node, as: change.role, change.connected)
        }
        roleChanges.removeAll { $0.at <= now }
        for envelope in inFlight where envelope.at <= now {
            nodes[envelope.to].coordinator.handle(envelope.message, from: NodeID(UInt64(envelope.from + 1)), at: now)
            nodes[envelope.to].hasWork = true
        }
        inFlight.removeAll { $0.at <= now }
        nextArrival = .distantFuture
        for change in roleChanges { nextArrival = min(nextArrival, change.at) }
        for envelope in inFlight { nextArrival = min(nextArrival, envelope.at) }
    }

    private mutating func turn(_ node: Int) {
        nodes[node].dueRequests += nodes[node].offeredRate * Self.step.seconds
        while nodes[node].dueRequests >= 1 {
            nodes[node].dueRequests -= 1
            submitRequest(node)
        }
        guard nodes[node].hasWork || nodes[node].coordinator.nextDeadline <= now else { return }
        nodes[node].hasWork = false
        for output in nodes[node].coordinator.advance(at: now) {
            switch output {
            case .send(let message, let other):
                let to = Int(other.number) - 1
                guard nodes[to].isAlive else { continue }
                // Messages between two nodes stay in order.
                let last = inFlight.last { $0.from == node && $0.to == to }?.at ?? now
                let arrival = max(last, now + randomDelay(0.1, 1.2))
                inFlight.append(InFlightMessage(at: arrival, message: message, from: node, to: to))
                nextArrival = min(nextArrival, arrival)
            case .decided(let request, let decision):
                waiting -= 1
                if request.worker == node, decision == .admitted { admit() }
            }
        }
    }

    private mutating func submitRequest(_ node: Int) {
        let start = max(idealFullAt, now)
        if start + settings.interval <= now + settings.interval * UInt64(rate.burst) {
            (ideal, idealFullAt) = (ideal + 1, start + settings.interval)
        }
        var needsSync = false
        switch nodes[node].limiter.store.acquire(Self.key, settings, at: now, needsSync: &needsSync) {
        case .admitted: admit()
        case .refused: break
        case .unknown:
            let waiter = SuspendedRequestHandle(worker: node, request: RequestSlot(0), suspensionID: 1)
            nodes[node].coordinator.check(
                PendingRateLimitCheck(key: Self.key, settings: settings, waiter: waiter), at: now)
            waiting += 1
            nodes[node].hasWork = true
        }
        if needsSync { nodes[node].coordinator.scheduleSync(at: now) }
    }

    private mutating func admit() {
        let leaked = Double((now - (admitted.last ?? now)).count) / Double(settings.interval.count)
        level = max(level - leaked, 0) + 1
        excess = max(excess, level - Double(rate.burst))
        admitted.append(now)
    }
}
