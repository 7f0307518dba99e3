import Posix
import Raft
import Synchronization

/// Keeps what other nodes share of their clients' connections, and goes on with these when a node died and this one has
/// its addresses (`Rebuild`). It has a thread of its own.
final class ConnectionRebuilder: Sendable {
    private enum Message: Sendable {
        case shared([UInt8], NodeID)
        case moved(MigrationOffer, NodeID)
        case abandoned([UInt8], NodeID)
        case carried([ConnectionRecord], NodeID)
        case stayed(Set<IPAddress>)
        case orphaned(NodeID)
        case imported(Set<ConnectionRecord.Flow>, ended: [ConnectionRecord.Flow])
        case leaderless
        case held(Set<IPAddress>)
        case stop
    }

    private static let mailboxCapacity = 4096

    private let host: any MigrationHost
    private let tally: RebuildTally
    /// Nil: clients may be reset before their connections are rebuilt.
    private let mute: ResetMute?
    private let mailbox: Mailbox<Message>
    private let thread = Mutex<Posix.Thread?>(nil)
    /// As they were at the end of the thread's last turn.
    private let endings = Mutex(ConnectionEndings())
    /// Used by the consensus thread alone.
    private let noticed = Mutex((isLeaderless: false, held: [IPAddress]()))

    init(_ host: any MigrationHost, mute: ResetMute?, tally: RebuildTally) throws(SystemError) {
        self.host = host
        self.mute = mute
        self.tally = tally
        mailbox = try Mailbox(capacity: Self.mailboxCapacity)
        let started = try Posix.Thread(name: "rebuild", stackBytes: 512 << 10) { [self] in run() }
        thread.withLock { $0 = started }
    }

    /// Records of `node` in their binary form.
    func shared(_ records: [UInt8], by node: NodeID) { mailbox.post(.shared(records, node)) }

    /// Connections of `node` are on their way here by themselves, and those that are left end.
    func moved(_ offer: MigrationOffer, by node: NodeID) { mailbox.post(.moved(offer, node)) }

    /// Those of which `node` says that it drops them.
    func abandoned(_ records: [UInt8], by node: NodeID) { mailbox.post(.abandoned(records, node)) }

    /// `nextHolder` has these, and will share them when it has their addresses. Its machine may die before that.
    func carried(_ images: [TCPConnectionImage], to nextHolder: NodeID) {
        mailbox.post(.carried(ConnectionRecord.all(of: images), nextHolder))
    }

    /// The connections to `addresses` go on here after all.
    func stayed(at addresses: Set<IPAddress>) { mailbox.post(.stayed(addresses)) }

    /// The gateway of `node` was killed, and its guard has those of its connections that can go on.
    func orphaned(by node: NodeID) { mailbox.post(.orphaned(node)) }

    /// These connections of a killed gateway go on here, and no more will come. The others end.
    func imported(_ flows: Set<ConnectionRecord.Flow>, ended: [ConnectionRecord.Flow]) {
        mailbox.post(.imported(flows, ended: ended))
    }

    /// On the consensus thread: the addresses that this node holds, and whether it looks for a new leader or is one that has just been elected.
    func turn(held: [IPAddress], isLeaderless: Bool) {
        noticed.withLock { noticed in
            if isLeaderless, !noticed.isLeaderless { mailbox.post(.leaderless) }
            if held != noticed.held { mailbox.post(.held(Set(held))) }
            noticed = (isLeaderless, held)
        }
    }

    /// The connections to `addresses` of whose end this node is telling the clients. Once these have left, only
    /// who has them can tell.
    func endings(to addresses: Set<IPAddress>) -> [ConnectionRecord.Flow] {
        endings.withLock { $0 }.pending(to: addresses)
    }

    func stop() {
        mailbox.insist(on: .stop)
        thread.withLock { $0.take() }?.join()
    }

    /// The body of the thread.
    private func run() {
        var own = RebuildThread(host, mute: mute, tally: tally)
        while true {
            mailbox.wait(until: own.nextDeadline ?? .distantFuture)
            for message in mailbox.drain() {
                switch message {
                case .shared(let records, let node): own.shared(records, by: node)
                case .moved(let offer, let node): own.moved(offer, by: node)
                case .abandoned(let records, let node): own.abandoned(records, by: node)
                case .carried(let records, let nextHolder): own.take(records, from: nextHolder)
                case .stayed(let addresses): own.stayed(at: addresses)
                case .orphaned(let node): own.orphaned(by: node)
                case .imported(let flows, let ended): own.imported(flows, ended: ended)
                case .leaderless: own.leaderless()
                case .held(let addresses): own.hold(addresses)
                case .stop: return own.stop()
                }
            }
            own.turn()
            endings.withLock { $0 = own.endings.core }
        }
    }
}
