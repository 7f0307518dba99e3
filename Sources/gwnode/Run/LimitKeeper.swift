import Gateway
import Posix
import Raft
import Synchronization

/// Runs the `LimitAgent` of this node, on a thread of its own: nothing of it may delay a heartbeat.
final class LimitKeeper: Sendable {
    private static let mailboxCapacity = 1 << 16

    let limiter: RateLimiter
    private let events: Mailbox<RateLimiter.Event>
    private let thread = Mutex<Posix.Thread?>(nil)
    /// Used by the control thread alone.
    private let sight = Mutex<LimitAgent.Sight?>(nil)

    init() throws(SystemError) {
        events = try Mailbox(capacity: Self.mailboxCapacity)
        limiter = RateLimiter(events: events)
    }

    /// Begins to tell other nodes and to answer requests that wait.
    func start(
        _ workers: WorkerPool, send: @escaping @Sendable (_ note: [UInt8], _ node: NodeID) -> Void
    ) throws(SystemError) {
        let started = try Posix.Thread(name: "limits", stackBytes: 512 << 10) { [self] in run(workers, send) }
        thread.withLock { $0 = started }
    }

    /// To be called after every event of the cluster, on the control thread.
    func follow(_ view: ClusterView?) {
        guard let view else { return }
        let present = LimitAgent.Sight(view)
        let isNews = sight.withLock { sight in
            defer { sight = present }
            return sight != present
        }
        if isNews { events.post(.follow(present)) }
    }

    /// On the consensus thread.
    func received(_ note: [UInt8], from node: NodeID) { events.post(.note(note, node)) }

    /// Tells the others what they do not know yet, and ends; requests go on by what this node knows.
    func stop() {
        events.insist(on: .stop)
        thread.withLock { $0.take() }?.join()
    }

    /// The body of the thread.
    private func run(_ workers: WorkerPool, _ send: (_ note: [UInt8], _ node: NodeID) -> Void) {
        var agent = LimitAgent(limiter)
        func carryOut(_ outputs: [LimitAgent.Output]) {
            for output in outputs {
                switch output {
                case .send(let note, let node): send(note.encoded(), node)
                case .decided(let request, let decision): workers.proceed(request, decision)
                }
            }
        }
        while true {
            events.wait(until: agent.nextDeadline)
            let now = Instant.now()
            for event in events.drain() {
                switch event {
                case .ask(let ask): agent.ask(ask, at: now)
                case .changed: agent.noteChange(at: now)
                case .follow(let sight): agent.follow(sight, at: now)
                case .note(let bytes, let node):
                    do throws(DecodingFault) {
                        agent.received(try LimitNote(decoding: bytes), from: node, at: now)
                    } catch {
                        Log.debug("limits: a note of node \(node) can not be read: \(error)")
                    }
                case .stop:
                    limiter.end()
                    carryOut(agent.end(at: now))
                    // Of requests that asked meanwhile.
                    for case .ask(let ask) in events.drain() { agent.ask(ask, at: now) }
                    return carryOut(agent.turn(at: now))
                }
            }
            carryOut(agent.turn(at: now))
        }
    }
}

extension LimitAgent.Sight {
    fileprivate init(_ view: ClusterView) {
        let raft = view.raft
        let role: Role =
            if raft.role == .leader, raft.hasQuorum {
                .owner
            } else if raft.hasQuorum, let leader = raft.leader, view.connected.contains(leader) {
                .borrower(of: leader)
            } else {
                .alone
            }
        self.init(
            role: role, voters: raft.membership.voters.count, connected: view.connected,
            openedConnections: view.openedConnections)
    }
}
