import Glibc
import HTTP
import Posix
import TLS

/// The event loop of the admin server. It blocks only in the poller, waiting for connections, requests and completed
/// responses. It is created on one thread and afterwards used only by the admin thread.
final class AdminLoop: @unchecked Sendable {
    enum Event: Sendable {
        case response(connection: UInt64, AdminResponse)
        /// There may be changes to publish to event stream subscribers.
        case changesAvailable
        /// Tells the admin server to stop accepting connections, because the new process of an in-place upgrade accepts
        /// them from now on.
        case releaseListener
        case stop
    }

    /// The capacity of the admin thread's event queue. It must hold one response per connection, the stop event, and
    /// late responses for connections that have closed.
    static let mailboxCapacity = 2 * AdminLimits.maxConnections

    private enum Token {
        static let listener: UInt64 = 0
        static let mailbox: UInt64 = 1
        static let firstConnection: UInt64 = 2
    }

    private let listener: AdminListener
    private let mailbox: Mailbox<Event>
    private let handler: any AdminRequestHandler
    private let tls: AdminServerTLS?
    private let notificationPending: CoalescingFlag
    private let poller: Poller
    private let fields = HeaderFieldTable()
    private var connections: [UInt64: AdminConnection] = [:]
    private var nextToken = Token.firstConnection
    /// The latest time at which to resume accepting connections, or nil if accepting is not paused.
    private var acceptPausedUntil: Instant?
    private var hasReleasedListener = false
    private var isStopping = false
    private var streams = EventStreamSubscribers()

    init(
        listener: AdminListener, mailbox: Mailbox<Event>, handler: any AdminRequestHandler, tls: AdminServerTLS?,
        notificationPending: CoalescingFlag
    ) throws(SystemError) {
        self.listener = listener
        self.mailbox = mailbox
        self.handler = handler
        self.tls = tls
        self.notificationPending = notificationPending
        poller = try Poller(capacity: 64)
        try poller.add(listener.descriptor, .read, token: Token.listener)
        try poller.add(mailbox.descriptor, .read, token: Token.mailbox)
    }

    func run() {
        while !isStopping {
            do throws(SystemError) {
                let count = try poller.wait(timeoutMilliseconds: timeout(from: .now()))
                for index in 0..<count {
                    let (event, now) = (poller.event(index), Instant.now())
                    handle(event.token, at: now)
                    connections[event.token]?.detectHangUp(event.readiness, at: now)
                }
            } catch {
                Log.error("admin: \(error); the admin API stops")
                return
            }
            expire(at: .now())
            publishChanges(at: .now())
            handler.flush()
        }
    }

    private func handle(_ token: UInt64, at now: Instant) {
        switch token {
        case Token.listener: acceptPending(at: now)
        case Token.mailbox: for event in mailbox.drain() { handle(event, at: now) }
        case _: if let connection = connections[token] { advance(connection, token, at: now) }
        }
    }

    private func handle(_ event: Event, at now: Instant) {
        switch event {
        case .response(let token, let response):
            guard let connection = connections[token] else { return }
            if let subscription = response.stream {
                startStream(subscription, response, connection, token, at: now)
            } else {
                connection.respond(response, at: now)
            }
            advance(connection, token, at: now)
        case .changesAvailable:
            notificationPending.clear()
            streams.hasChanges = true
        case .releaseListener:
            hasReleasedListener = true
            acceptPausedUntil = .distantFuture
            poller.remove(listener.descriptor)
            listener.releaseSocket()
        case .stop: isStopping = true
        }
    }

    private func acceptPending(at now: Instant) {
        while true {
            let isNearCapacity = connections.count >= AdminLimits.maxUnauthenticatedConnections
            let victims =
                isNearCapacity ? AdminConnectionEviction.victims(among: connections.mapValues(\.evictionCandidate)) : []
            guard connections.count < AdminLimits.maxConnections || !victims.isEmpty else { break }
            var peer = AdminListener.Peer()
            do throws(SystemError) {
                guard let socket = try listener.accept(&peer) else { return }
                for victim in victims { close(victim) }
                let token = nextToken
                let raw = socket.raw
                guard let connection = makeConnection(socket, peer, at: now) else { continue }
                try poller.add(raw, [.read, .write, .peerClosed, .edgeTriggered], token: token)
                nextToken += 1
                connections[token] = connection
            } catch {
                Log.warning("admin: \(error)")
                pauseAccepting(until: now + AdminLimits.acceptBackoff)
                return
            }
        }
        pauseAccepting(until: .distantFuture)
    }

    private func makeConnection(
        _ socket: consuming FileDescriptor, _ peer: AdminListener.Peer, at now: Instant
    ) -> AdminConnection? {
        do throws(TLSError) {
            return try AdminConnection(
                socket, author: peer.author, kind: peer.kind, clientPrefix: peer.clientPrefix, tls: tls,
                checkAdmission: handler.checkAdmission, at: now)
        } catch {
            tls?.logRejection("\(error)", from: peer.author)
            return nil
        }
    }

    private func close(_ token: UInt64) {
        connections[token] = nil
        streams.subscribers[token] = nil
    }

    private func pauseAccepting(until instant: Instant) {
        acceptPausedUntil = instant
        try? poller.modify(listener.descriptor, [], token: Token.listener)
    }

    private func resumeAccepting() {
        if hasReleasedListener { return }
        acceptPausedUntil = nil
        try? poller.modify(listener.descriptor, .read, token: Token.listener)
    }

    private func advance(_ connection: AdminConnection, _ token: UInt64, at now: Instant) {
        while true {
            switch connection.advance(fields, at: now) {
            case .wait:
                // If accepting was paused because the server was full, try again: this connection may now be idle, so
                // it can be evicted to make room.
                if acceptPausedUntil == .distantFuture { resumeAccepting() }
                return
            case .close:
                close(token)
                if acceptPausedUntil == .distantFuture { resumeAccepting() }
                return
            case .request(let request):
                let mailbox = self.mailbox
                handler.handle(request) { response in
                    if !mailbox.post(.response(connection: token, response)) {
                        Log.warning("admin: dropped a response, too many are pending")
                    }
                }
                return
            }
        }
    }

    private func startStream(
        _ subscription: EventStreamSubscription, _ response: AdminResponse, _ connection: AdminConnection,
        _ token: UInt64,
        at now: Instant
    ) {
        guard streams.subscribers.count < AdminLimits.maxStreams else {
            let problem = AdminResponse.problem(
                503, "this node already serves \(AdminLimits.maxStreams) streams",
                hint: "close one, or use another node")
            return connection.respond(problem, at: now)
        }
        connection.startStream(response, at: now)
        guard connection.isStreaming, let view = handler.liveSnapshot() else { return }
        // Publish pending changes to the existing event stream subscribers first, so that they and the new subscriber
        // continue from the same view of the cluster.
        publish(view, at: now)
        connection.stream(EventStreamFeed.initialMessages(subscription, view), at: now)
        streams.subscribers[token] = subscription
    }

    private func publishChanges(at now: Instant) {
        guard streams.startPublishingIfDue(at: now) else { return }
        for token in streams.subscribers.keys {
            // A stream ends when its token expires or is revoked.
            if let head = connections[token]?.latestHead, case .refused = handler.checkAdmission(head) { close(token) }
        }
        if let view = handler.liveSnapshot() { publish(view, at: now) }
    }

    private func publish(_ view: EventStreamClusterSnapshot, at now: Instant) {
        let messages = streams.feed.takeMessages(on: view)
        for (token, subscription) in streams.subscribers {
            guard let connection = connections[token] else { continue }
            connection.stream(EventStreamFeed.select(messages, on: view, for: subscription), at: now)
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
        let loopDeadline = min(acceptPausedUntil ?? .distantFuture, streams.nextPublish)
        let deadline = connections.values.reduce(loopDeadline) { min($0, $1.deadline) }
        guard deadline != .distantFuture else { return -1 }
        return Int32(clamping: (deadline - now).count / 1_000_000 + 1)
    }
}
