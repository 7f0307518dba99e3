import Admin
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization

/// Answers `gwnode requests` by asking all nodes, and answers the other nodes' questions. It has a thread of its own,
/// because reading thousands of records would delay the admin API or a Raft heartbeat.
final class RequestQueryController: Sendable {
    private enum Event: Sendable {
        case query(RequestQuery, AdminCompletion<RequestsDocument>)
        case message([UInt8], from: NodeID)
        case stop
    }

    private struct Pending {
        var gathering: RequestGathering
        let deadline: Instant
        let completion: AdminCompletion<RequestsDocument>
    }

    private static let maxPending = 64
    private static let timeout = Nanoseconds.seconds(2)

    private let node: NodeConfiguration
    private let view: SharedClusterStateView
    private let recent: RecentRequests
    private let send: @Sendable ([UInt8], NodeID) -> Void
    private let events: Mailbox<Event>
    private let thread = Lock<Posix.Thread?>(nil)

    init(
        _ node: NodeConfiguration, view: SharedClusterStateView, recent: RecentRequests,
        send: @escaping @Sendable ([UInt8], NodeID) -> Void
    ) throws(SystemError) {
        self.node = node
        self.view = view
        self.recent = recent
        self.send = send
        events = try Mailbox(capacity: 256)
        let started = try Posix.Thread(name: "requests") { [self] in run() }
        thread.withLock { $0 = started }
    }

    func ask(_ query: RequestQuery, _ completion: @escaping AdminCompletion<RequestsDocument>) {
        if !events.post(.query(query, completion)) { completion(.failure(.overloaded)) }
    }

    func enqueue(_ message: [UInt8], from node: NodeID) { events.post(.message(message, from: node)) }

    func stop() {
        events.post(blocking: .stop)
        thread.withLock { $0.take() }?.join()
    }

    private func run() {
        var pending: [UInt64: Pending] = [:]
        // An answer to a question of this node's previous process must not fit.
        var number = UInt64(UInt32.random(in: 0 ... .max))
        while true {
            events.wait(until: pending.values.map(\.deadline).min() ?? .distantFuture)
            for event in events.drain() {
                switch event {
                case .query(_, let completion) where pending.count >= Self.maxPending: completion(.failure(.overloaded))
                case .query(let query, let completion):
                    number += 1
                    pending[number] = Pending(
                        gathering: start(query, as: number), deadline: .now() + Self.timeout, completion: completion)
                case .message(let bytes, let peer):
                    guard let message = RequestQueryMessage(decoding: bytes) else { continue }
                    if let answer = message.answer { pending[message.number]?.gathering.add(answer, from: peer) }
                    if let query = message.question?.query {
                        send(RequestQueryMessage(number: message.number, answer: answer(query)).encoded(), peer)
                    }
                case .stop:
                    for query in pending.values { query.completion(.success(query.gathering.document)) }
                    return
                }
            }
            let now = Instant.now()
            for (number, query) in pending where query.gathering.isComplete || now >= query.deadline {
                pending[number] = nil
                query.completion(.success(query.gathering.document))
            }
        }
    }

    private func start(_ query: RequestQuery, as number: UInt64) -> RequestGathering {
        let view = view.current
        let question = RequestQueryMessage(number: number, asking: query).encoded()
        var gathering = RequestGathering(query)
        for member in MemberDirectory(of: view, node).members where member.id != node.node.id {
            if view?.connected.contains(member.id) != true {
                gathering.skip(nodeNamed: member.name, .disconnected)
            } else {
                gathering.expect(member.id, named: member.name)
                send(question, member.id)
            }
        }
        gathering.expect(node.node.id, named: node.node.name)
        gathering.add(answer(query), from: node.node.id)
        return gathering
    }

    private func answer(_ query: RequestQuery) -> NodeRequests {
        recent.answer(query, after: query.cursor.positions[node.node.id], on: node.node.name)
    }
}
