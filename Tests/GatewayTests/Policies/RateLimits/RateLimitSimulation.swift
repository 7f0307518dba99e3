import Gateway
import Posix
import Raft

/// Simulates three nodes that share the rate limit of one key. Requests arrive at all nodes, messages are delayed, the
/// owner of the counts dies or changes, and each node learns of that at a different time.
struct RateLimitSimulation {
    /// A class, because an unoptimized build copies a whole struct on every access to it in an array.
    private final class LimiterNode {
        var limiter = RateLimiter()
        var agent: RateLimitCoordinator
        var isAlive = true
        /// The offered load in requests per second.
        var offered = 0.0
        var due = 0.0
        /// Whether the node's coordinator has received input since its last turn.
        var isAwake = true

        init() { agent = RateLimitCoordinator(limiter) }
    }

    private struct InFlightMessage {
        var at: Instant
        var note: RateLimitMessage
        var from: Int
        var to: Int
    }

    private struct RoleChange {
        var at: Instant
        var node: Int
        var role: RateLimitCoordinator.ClusterSnapshot.Role
        /// The nodes that appear connected. This can include a dead node for a while.
        var seen: [Int]
    }

    private static let key: UInt64 = 77
    private static let step = Nanoseconds.microseconds(200)

    private let rate: RateLimit.Rate
    private let settings: GCRAParameters
    private var random: RandomSource
    private var now = Instant(nanoseconds: 1 << 40)
    private var nodes = (0..<3).map { _ in LimiterNode() }
    private var letters: [InFlightMessage] = []
    private var sights: [RoleChange] = []
    /// No message or role change is due before this time.
    private var nextArrival = Instant.distantFuture
    private var owner = 0
    private var opened: UInt64 = 1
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
        for node in 0..<3 { see(node, as: node == 0 ? .owner : .borrower(of: NodeID(1)), [0, 1, 2]) }
        changeLoad()
    }

    /// The excess that messages in flight can cause.
    var tolerance: Double { 1 + Double(rate.requests) / rate.span.seconds * 0.002 }
    var admittedCount: Int { admitted.count }
    var deadNode: Int? { nodes.firstIndex { !$0.isAlive } }
    private var living: [Int] { nodes.indices.filter { nodes[$0].isAlive } }

    private mutating func between(_ from: Double, _ to: Double) -> Nanoseconds {
        .microseconds(UInt64(1000 * (from + (to - from) * Double(random.below(1 << 20)) / Double(1 << 20))))
    }

    // Events.

    /// Picks a total load between a third of the limit and four times the limit. One node may get nearly all of it.
    mutating func changeLoad() {
        let total = Double(rate.requests) / rate.span.seconds * (0.3 + Double(random.below(37)) / 10)
        let parts = nodes.map { _ in Double(random.below(100)) * Double(random.below(100)) + 1 }
        for node in 0..<3 { nodes[node].offered = parts[node] / parts.reduce(0, +) * total }
    }

    /// - Parameter isMachineFailure: Whether the whole machine dies, so that its connections appear open for a while.
    mutating func killOwner(isMachine: Bool) {
        let dead = owner
        nodes[dead].isAlive = false
        letters.removeAll { $0.to == dead }
        // The requests that were admitted in the last 100 ms may be admitted again by the new owner.
        level = max(level - Double(admitted.reversed().prefix { now - $0 <= .milliseconds(100) }.count), 0)
        let others = living
        owner = others[Int(random.below(2))]
        let noticed = isMachine ? between(20, 80) : between(0.3, 3)
        for node in others { plan(noticed + between(0, 3), node, .alone, isMachine ? [0, 1, 2] : others) }
        let elected = noticed + between(4, 30)
        lead(others, seen: isMachine ? [0, 1, 2] : others, from: elected)
        if isMachine { lead(others, seen: others, from: elected + .milliseconds(100)) }
    }

    /// Transfers ownership, as happens in an upgrade, a drain or at an operator's request.
    mutating func moveOwner() {
        let (former, everybody) = (owner, living)
        owner = everybody.filter { $0 != former }[Int(random.below(UInt32(everybody.count - 1)))]
        for node in everybody where node == former || random.below(3) > 0 {
            plan(between(0.2, 3), node, .alone, everybody)
        }
        lead(everybody, seen: everybody, from: between(3, 6))
    }

    /// Restarts the node with empty state. It receives requests once it is connected.
    mutating func restart(_ node: Int) {
        nodes[node] = LimiterNode()
        nodes[node].isAlive = true
        opened += 1
        let leader = NodeID(UInt64(owner + 1))
        for other in 0..<3 { see(other, as: other == owner ? .owner : .borrower(of: leader), [0, 1, 2]) }
        changeLoad()
    }

    private mutating func lead(_ all: [Int], seen: [Int], from moment: Nanoseconds) {
        for node in all {
            if node == owner {
                plan(moment, node, .owner, seen)
            } else {
                plan(moment + between(0.2, 4), node, .borrower(of: NodeID(UInt64(owner + 1))), seen)
            }
        }
    }

    private mutating func plan(_ pause: Nanoseconds, _ node: Int, _ role: RateLimitCoordinator.ClusterSnapshot.Role, _ seen: [Int]) {
        // The role changes of one node stay in order.
        let last = sights.last { $0.node == node }?.at ?? now
        let arrival = max(last, now + pause)
        sights.append(RoleChange(at: arrival, node: node, role: role, seen: seen))
        nextArrival = min(nextArrival, arrival)
    }

    private mutating func see(_ node: Int, as role: RateLimitCoordinator.ClusterSnapshot.Role, _ seen: [Int]) {
        let others = seen.filter { $0 != node }.map { NodeID(UInt64($0 + 1)) }
        nodes[node].agent.follow(
            RateLimitCoordinator.ClusterSnapshot(role: role, voters: 3, connected: others, openedConnections: opened), at: now)
        nodes[node].isAwake = true
    }

    /// Stops the load and runs until all waiting requests are decided.
    mutating func settle() {
        for node in 0..<3 { nodes[node].offered = 0 }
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
        for sight in sights where sight.at <= now && nodes[sight.node].isAlive {
            see(sight.node, as: sight.role, sight.seen)
        }
        sights.removeAll { $0.at <= now }
        for letter in letters where letter.at <= now {
            nodes[letter.to].agent.received(letter.note, from: NodeID(UInt64(letter.from + 1)), at: now)
            nodes[letter.to].isAwake = true
        }
        letters.removeAll { $0.at <= now }
        nextArrival = .distantFuture
        for sight in sights { nextArrival = min(nextArrival, sight.at) }
        for letter in letters { nextArrival = min(nextArrival, letter.at) }
    }

    private mutating func turn(_ node: Int) {
        nodes[node].due += nodes[node].offered * Self.step.seconds
        while nodes[node].due >= 1 {
            nodes[node].due -= 1
            ask(node)
        }
        guard nodes[node].isAwake || nodes[node].agent.nextDeadline <= now else { return }
        nodes[node].isAwake = false
        for output in nodes[node].agent.turn(at: now) {
            switch output {
            case .send(let note, let other):
                let to = Int(other.number) - 1
                guard nodes[to].isAlive else { continue }
                // Messages between two nodes stay in order.
                let last = letters.last { $0.from == node && $0.to == to }?.at ?? now
                let arrival = max(last, now + between(0.1, 1.2))
                letters.append(InFlightMessage(at: arrival, note: note, from: node, to: to))
                nextArrival = min(nextArrival, arrival)
            case .decided(let request, let decision):
                waiting -= 1
                if request.worker == node, decision == .admitted { admit() }
            }
        }
    }

    private mutating func ask(_ node: Int) {
        let begin = max(idealFullAt, now)
        if begin + settings.interval <= now + settings.interval * UInt64(rate.burst) {
            (ideal, idealFullAt) = (ideal + 1, begin + settings.interval)
        }
        var isNews = false
        switch nodes[node].limiter.counts.take(Self.key, settings, at: now, isNews: &isNews) {
        case .admitted: admit()
        case .refused: break
        case .unknown:
            let waiter = SuspendedRequest(worker: node, request: RequestSlot(0), number: 1)
            nodes[node].agent.ask(PendingRateLimitCheck(key: Self.key, settings: settings, waiter: waiter), at: now)
            waiting += 1
            nodes[node].isAwake = true
        }
        if isNews { nodes[node].agent.noteChange(at: now) }
    }

    private mutating func admit() {
        let passed = Double((now - (admitted.last ?? now)).count) / Double(settings.interval.count)
        level = max(level - passed, 0) + 1
        excess = max(excess, level - Double(rate.burst))
        admitted.append(now)
    }
}
