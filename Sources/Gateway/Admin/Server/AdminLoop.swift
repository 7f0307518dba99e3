import Glibc
import Posix
import TLS

/// The event loop of the admin server. It blocks only in the poller, waiting for connections, requests and completed
/// responses. It is created on one thread and afterwards used only by the admin thread.
final class AdminLoop: @unchecked Sendable {
    enum Event: Sendable {
        case answer(connection: UInt64, AdminResponse)
        /// There may be changes to publish to event stream subscribers.
        case news
        /// The new process of an upgrade accepts connections from now on.
        case leave
        case stop
    }

    /// The mailbox must hold one response per connection, the stop event, and late responses for connections that have
    /// closed.
    static let mailboxCapacity = 2 * AdminLimits.connections

    private enum Token {
        static let listener: UInt64 = 0
        static let mailbox: UInt64 = 1
        static let firstConnection: UInt64 = 2
    }

    private let listener: AdminListener
    private let mailbox: Mailbox<Event>
    private let handler: AdminHandler
    private let security: AdminServerTLS?
    private let hasPostedNews: CoalescingFlag
    private let poller: Poller
    private let fields = FieldTable()
    private var connections: [UInt64: AdminConnection] = [:]
    private var nextToken = Token.firstConnection
    /// The latest time at which to resume accepting connections, or nil if accepting is not paused.
    private var acceptPausedUntil: Instant?
    private var isLeft = false
    private var isStopping = false
    private var live = EventStreamSubscribers()

    init(
        listener: AdminListener, mailbox: Mailbox<Event>, handler: AdminHandler, security: AdminServerTLS?,
        hasPostedNews: CoalescingFlag
    ) throws(SystemError) {
        self.listener = listener
        self.mailbox = mailbox
        self.handler = handler
        self.security = security
        self.hasPostedNews = hasPostedNews
        poller = try Poller(capacity: 64)
        try poller.add(listener.descriptor, .read, token: Token.listener)
        try poller.add(mailbox.descriptor, .read, token: Token.mailbox)
    }

    func run() {
        while !isStopping {
            do throws(SystemError) {
                let count = try poller.wait(timeoutMilliseconds: timeout(from: .now()))
                for index in 0..<count { handle(poller.event(index).token, at: .now()) }
            } catch {
                Log.error("admin: \(error); the admin API stops")
                return
            }
            expire(at: .now())
            feedWatchers(at: .now())
            handler.begin()
        }
    }

    private func handle(_ token: UInt64, at now: Instant) {
        switch token {
        case Token.listener: acceptWaiting(at: now)
        case Token.mailbox: for event in mailbox.drain() { handle(event, at: now) }
        case _: if let connection = connections[token] { advance(connection, token, at: now) }
        }
    }

    private func handle(_ event: Event, at now: Instant) {
        switch event {
        case .answer(let token, let response):
            guard let connection = connections[token] else { return }
            if let subscription = response.stream {
                beginStream(subscription, response, connection, token, at: now)
            } else {
                connection.answer(response, at: now)
            }
            advance(connection, token, at: now)
        case .news:
            hasPostedNews.clear()
            live.hasNews = true
        case .leave:
            isLeft = true
            acceptPausedUntil = .distantFuture
            poller.remove(listener.descriptor)
            listener.leave()
        case .stop: isStopping = true
        }
    }

    private func acceptWaiting(at now: Instant) {
        while true {
            let isCrowded = connections.count >= AdminLimits.strangers
            let leavers = isCrowded ? AdminConnectionEviction.leavers(among: connections.mapValues(\.guest)) : []
            guard connections.count < AdminLimits.connections || !leavers.isEmpty else { break }
            var peer = AdminListener.Peer()
            do throws(SystemError) {
                guard let socket = try listener.accept(&peer) else { return }
                for leaver in leavers { close(leaver) }
                let token = nextToken
                let raw = socket.raw
                guard let connection = connection(socket, peer, at: now) else { continue }
                try poller.add(raw, [.read, .write, .peerClosed, .edgeTriggered], token: token)
                nextToken += 1
                connections[token] = connection
            } catch {
                Log.warning("admin: \(error)")
                pauseAccepting(until: now + AdminLimits.acceptPause)
                return
            }
        }
        pauseAccepting(until: .distantFuture)
    }

    private func connection(
        _ socket: consuming FileDescriptor, _ peer: AdminListener.Peer, at now: Instant
    ) -> AdminConnection? {
        do throws(TLSError) {
            return try AdminConnection(
                socket, author: peer.author, origin: peer.origin, security: security, judge: handler.judge, at: now)
        } catch {
            security?.note("\(error)", from: peer.author)
            return nil
        }
    }

    private func close(_ token: UInt64) {
        connections[token] = nil
        live.watchers[token] = nil
    }

    private func pauseAccepting(until instant: Instant) {
        acceptPausedUntil = instant
        try? poller.modify(listener.descriptor, [], token: Token.listener)
    }

    private func resumeAccepting() {
        if isLeft { return }
        acceptPausedUntil = nil
        try? poller.modify(listener.descriptor, .read, token: Token.listener)
    }

    private func advance(_ connection: AdminConnection, _ token: UInt64, at now: Instant) {
        while true {
            switch connection.advance(fields, at: now) {
            case .waits:
                // The connection may be idle again and thus evictable, which makes room for a new one.
                if acceptPausedUntil == .distantFuture { resumeAccepting() }
                return
            case .closes:
                close(token)
                if acceptPausedUntil == .distantFuture { resumeAccepting() }
                return
            case .asks(let request):
                let mailbox = self.mailbox
                handler.handle(request) { response in
                    if !mailbox.post(.answer(connection: token, response)) {
                        Log.warning("admin: dropped a response, too many are pending")
                    }
                }
                return
            }
        }
    }


    private func beginStream(
        _ subscription: EventStreamSubscription, _ response: AdminResponse, _ connection: AdminConnection, _ token: UInt64,
        at now: Instant
    ) {
        guard live.watchers.count < AdminLimits.streams else {
            let problem = AdminResponse.problem(
                503, "this node already serves \(AdminLimits.streams) streams", right: "close one, or use another node")
            return connection.answer(problem, at: now)
        }
        connection.beginStream(response, at: now)
        guard connection.isStreaming else { return }
        let view = handler.services.live()
        // Publish pending changes first, so that existing subscribers do not miss anything that the new one gets in its
        // initial messages.
        send(live.feed.messages(on: view), at: now)
        connection.stream(EventStreamFeed.greeting(subscription, view), at: now)
        live.watchers[token] = subscription
    }

    private func feedWatchers(at now: Instant) {
        guard live.takeRound(at: now) else { return }
        send(live.feed.messages(on: handler.services.live()), at: now)
    }

    private func send(_ messages: [EventStreamFeed.Message], at now: Instant) {
        for (token, subscription) in live.watchers {
            guard let connection = connections[token] else { continue }
            let wanted = messages.filter { subscription.topics.contains($0.topic) }
            connection.stream(wanted.flatMap(\.bytes), at: now)
            if !connection.isStreaming { advance(connection, token, at: now) }
        }
    }

    private func expire(at now: Instant) {
        for (token, connection) in connections where connection.deadline <= now {
            connection.expire(at: now)
            advance(connection, token, at: now)
        }
        if let acceptPausedUntil, acceptPausedUntil <= now { resumeAccepting() }
    }

    private func timeout(from now: Instant) -> Int32 {
        let own = min(acceptPausedUntil ?? .distantFuture, live.nextRound)
        let deadline = connections.values.reduce(own) { min($0, $1.deadline) }
        guard deadline != .distantFuture else { return -1 }
        return Int32(clamping: (deadline - now).count / 1_000_000 + 1)
    }
}
