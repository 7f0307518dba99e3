import Posix
import Raft

/// Fetches the connections that killed gateways left with their guards, on this machine or another.
struct OrphanImporter: ~Copyable {
    enum ImportResult {
        /// The orphaned connections of a gateway on another machine.
        case list(OrphanList)
        /// The orphaned connections of this machine's previous gateway.
        case connections(LocalOrphanClient.RecoveredConnections)
        /// The fetch was abandoned, and no connections will arrive.
        case nothing
    }

    private var pending: RemoteOrphanFetch?
    /// The connection to a guard on this machine whose gateway was killed before this process started.
    private var former: LocalOrphanClient?
    private let formerDeadline: Instant
    /// The last release notice, which is kept to ignore its retransmissions.
    private var last: AddressReleaseNotice?

    init(on interface: String) {
        former = LocalOrphanClient(on: interface)
        formerDeadline = .now() + LocalOrphanClient.patience
    }

    var isEmpty: Bool { pending == nil && former == nil }

    mutating func add(
        _ notice: AddressReleaseNotice, key: NoticeSigningKey, from sender: GuardNoticeListener.ReplyAddress, at now: Instant
    ) {
        guard last != notice else { return }
        last = notice
        pending = RemoteOrphanFetch(notice, key: key, from: sender, at: now)
    }

    mutating func take(_ note: OrphanMessage, at now: Instant) { pending?.take(note, at: now) }

    /// Advances the pending fetches and passes each complete result to `deliver`.
    mutating func turn(_ view: MigrationView?, at now: Instant, _ use: (ImportResult) -> Void) {
        if former != nil, view?.heldAddresses.isEmpty == false, let left = former?.take() {
            former = nil
            use(.connections(left))
        }
        if now > formerDeadline { former = nil }
        switch pending?.turn(view, at: now) {
        case .waits, nil: return
        case .over: use(.nothing)
        case .list(let list):
            use(.list(list))
            pending?.sayTaken(by: view)
        }
        pending = nil
    }
}

/// Fetches the orphaned connections from one remote guard over UDP, once this node holds their addresses.
private struct RemoteOrphanFetch {
    enum Progress {
        case waits
        case over
        case list(OrphanList)
    }

    static let patience = Nanoseconds.seconds(5)
    /// How long the guard may leave a request unanswered. It may be busy capturing many connections with TCP_REPAIR.
    private static let silence = Nanoseconds.seconds(2)

    private let notice: AddressReleaseNotice
    private let key: NoticeSigningKey
    private let sender: GuardNoticeListener.ReplyAddress
    private let deadline: Instant
    /// The time by which the guard must respond, or nil before the first request.
    private var silentUntil: Instant?
    private var receipt: OrphanListReassembler

    init(_ notice: AddressReleaseNotice, key: NoticeSigningKey, from sender: GuardNoticeListener.ReplyAddress, at now: Instant) {
        self.notice = notice
        self.key = key
        self.sender = sender
        deadline = now + Self.patience
        receipt = OrphanListReassembler(at: now)
    }

    mutating func take(_ note: OrphanMessage, at now: Instant) {
        guard note.node == notice.node, note.term == notice.term else { return }
        switch note.content {
        case .part(let offset, let total, let bytes):
            receipt.take(offset: offset, total: total, bytes, at: now)
            silentUntil = now + Self.silence
        case .ask, .taken: break
        }
    }

    mutating func turn(_ view: MigrationView?, at now: Instant) -> Progress {
        guard let view, now < min(deadline, silentUntil ?? deadline) else { return .over }
        guard view.raft.term > notice.term, let leader = view.raft.leader else { return .waits }
        guard leader == view.raft.id else { return .over }
        guard !view.heldAddresses.isEmpty else { return .waits }
        if let whole = receipt.whole {
            do throws(BinaryDecodingError) { return .list(try OrphanList(decoding: whole)) } catch {
                Log.error("vip: cannot read the connections of node \(notice.node): \(error)")
                return .over
            }
        }
        if let question = receipt.due(at: now) {
            if silentUntil == nil { silentUntil = now + Self.silence }
            say(.ask(holder: view.raft.id, term: view.raft.term, offset: question.offset, count: question.count))
        }
        return .waits
    }

    /// Tells the guard that the connections were restored. The message is sent three times, because datagrams can be
    /// lost.
    func sayTaken(by view: MigrationView?) {
        guard let view else { return }
        for _ in 0..<3 { say(.taken(holder: view.raft.id)) }
    }

    private func say(_ content: OrphanMessage.Content) {
        sender.send(OrphanMessage(node: notice.node, term: notice.term, content).encoded(key: key))
    }
}
