import CLinux
import Posix
import Raft
import Synchronization

/// Runs `ConnectionForwarding` on a thread of its own, and takes other threads' events.
package final class ConnectionForwarder: Sendable {
    package struct Options: Sendable {
        let interface: String
        let timing: RaftTiming
        let isUpgrade: Bool
        let host: any ConnectionForwardingDelegate

        package init(interface: String, timing: RaftTiming, isUpgrade: Bool, host: any ConnectionForwardingDelegate) {
            self.interface = interface
            self.timing = timing
            self.isUpgrade = isUpgrade
            self.host = host
        }
    }

    enum Message: Sendable {
        case event(ConnectionForwarding.Event)
        case batch(ConnectionMigrationMessage, from: NodeID)
        case stop(isUpgrade: Bool)
    }

    /// The results of the last turn that other threads need without waiting for the next.
    struct Snapshot: Sendable {
        var plans: [IPAddress: ConnectionForwarding.TakeoverPlan] = [:]
        var keptAddresses: Set<IPAddress> = []
        var ownedConnections = 0
        var pendingResets: PendingResets = PendingResets()
    }

    private static let mailboxCapacity = 4096
    private static let maxSetupTime = Nanoseconds.milliseconds(300)

    let mailbox: Mailbox<Message>
    let wake: WakeEvent
    let snapshot = Lock(Snapshot())
    let ports = Lock<ServedPorts>([])
    let networks = Lock<[IPAddress: AddressNetwork]>([:])
    let onMoveReport = Lock<Callback<@Sendable (UInt64, _ isReady: Bool) -> Void>?>(nil)
    private let thread = Lock<Posix.Thread?>(nil)
    /// Nil once the first addresses are configured.
    private let startupFilter = Lock<OutgoingTCPResetFilter?>(nil)
    /// The inputs of the previous `turn` call, so that only changes are posted.
    private let lastTurn = Lock((held: [IPAddress](), isCandidate: false, connected: [NodeID]()))

    /// Returns why this machine cannot forward, or nil. Call it once the guard has set up its gate.
    package static func obstacle(on interface: String, _ filter: OutgoingTCPResetFilter) -> String? {
        let table = NftablesLeaseGate.tableName(for: interface)
        let found = try? filter.withSocket { $0.count(.chain(NftablesBatch.egressChain), in: table, .netdev) }
        guard found == 1 else { return "its kernel is older than Linux 5.16, or its guard cannot use nftables" }
        // The transaction leaves nothing behind, but makes the kernel load its modules now rather than during a move.
        do throws(SystemError) {
            try filter.withSocket { socket throws(SystemError) in
                _ = try socket.commit("forward frames", in: "gwnode-test-\(interface)", .netdev) { batch in
                    batch.ensureTable()
                    batch.chain = "test"
                    batch.append(
                        NFT_MSG_NEWCHAIN, NLM_F_CREATE,
                        [.string(NFTA_CHAIN_TABLE, batch.table), .string(NFTA_CHAIN_NAME, batch.chain)])
                    let readdress: [NftablesAttribute] = .setLinkHeader([0, 0, 0, 0, 0, 0], offset: 0)
                    batch.addRule(protocolNumber: UInt16(ETH_P_IP), readdress + .duplicate(to: 1) + .forward(to: 1))
                    batch.deleteTable()
                }
            }
        } catch { return "its kernel lacks a module, or does not allow it in a user namespace (\(error))" }
        return nil
    }

    init() throws(SystemError) {
        mailbox = try Mailbox(capacity: Self.mailboxCapacity)
        wake = try WakeEvent()
    }

    func start(
        _ options: Options, _ filter: OutgoingTCPResetFilter, _ rebuilder: ConnectionRebuilder,
        stats: ConnectionMigrationStats
    ) throws(SystemError) {
        let started = try Posix.Thread(name: "forwarder", stackBytes: 512 << 10) { [self] in
            // Grants must be punctual on a busy machine.
            ThreadPriority.raiseBelowConsensus()
            ForwarderLoop(self, options, filter, rebuilder, stats: stats).run()
        }
        thread.withLock { $0 = started }
        if !options.isUpgrade { startupFilter.withLock { $0 = filter } }
    }

    /// - Parameter isUpgrade: Whether a new process continues with the kernel's state.
    func stop(isUpgrade: Bool) {
        guard let thread = thread.withLock({ $0.take() }) else { return }
        mailbox.post(blocking: .stop(isUpgrade: isUpgrade))
        thread.join()
    }

    /// A node that has just started can claim an address before this thread has set up its rules, and its kernel must
    /// not reset the previous holder's clients meanwhile.
    func configure(_ addresses: [IPAddress], networks: [IPAddress: AddressNetwork], ports: ServedPorts) {
        self.networks.withLock { $0 = networks }
        self.ports.withLock { $0 = ports }
        if !addresses.isEmpty { try? startupFilter.withLock { $0.take() }?.enable(addresses, for: Self.maxSetupTime) }
        handle(.configured(addresses))
    }

    /// Takes an event of this node, which is never dropped.
    package func handle(_ event: ConnectionForwarding.Event) { mailbox.post(reply: .event(event)) }

    /// Call this on the consensus thread, before the rebuilder learns of the same addresses.
    func turn(_ turn: RaftApplicationTurnContext, held: [IPAddress]) {
        let isCandidate = turn.raft.role == .candidate
        lastTurn.withLock { last in
            if isCandidate, !last.isCandidate { handle(.campaigning(lastTerm: turn.raft.last.term)) }
            if held != last.held { handle(.held(Set(held))) }
            if turn.connected != last.connected { wake.signal() }
            last = (held, isCandidate, turn.connected)
        }
    }

    package var ownedConnections: Int { snapshot.withLock { $0.ownedConnections } }

    package var pendingResets: PendingResets { snapshot.withLock { $0.pendingResets } }

    /// Sets the function that gets each `ConnectionForwarding.Action.reportMove`.
    package func setMoveHandler(_ handler: @escaping @Sendable (UInt64, _ isReady: Bool) -> Void) {
        onMoveReport.withLock { $0 = Callback(handler) }
    }

    var takeoverPlans: [IPAddress: ConnectionForwarding.TakeoverPlan] { snapshot.withLock { $0.plans } }

    /// Records that other nodes hold `addresses`, and returns those whose connections this node keeps.
    func concede(_ addresses: Set<IPAddress>) -> Set<IPAddress> {
        handle(.conceded(addresses))
        return snapshot.withLock { $0.keptAddresses }.intersection(addresses)
    }
}
