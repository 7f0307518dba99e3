import HTTP

/// The rules for one request. They judge the exchange's actions by what the client and the backend have done.
struct ExchangeRules {
    private var resends: Int = 0

    /// Returns the rule that `move` has broken on the way from `old` to `new`.
    mutating func violation(by move: Move, from old: SimulatedWorker, to new: SimulatedWorker) -> String? {
        if let broken = new.exchange.brokenInvariant { return "\(broken)" }
        return retryViolation(move, old, new) ?? Self.headViolation(move, old, new) ?? Self.waitViolation(new)
            ?? Self.endViolation(move, old, new) ?? Self.uploadViolation(move, old, new)
    }

    private mutating func retryViolation(_ move: Move, _ old: SimulatedWorker, _ new: SimulatedWorker) -> String? {
        guard new.actions.contains(.retry), case .event(let event) = move else { return nil }
        guard new.actions.contains(.discardBackend) else { return "a second backend connection" }
        switch event {
        case .retry, .backendEOF(.possiblyReceived), .backendLost(.possiblyReceived), .backendLost(.unacknowledged):
            guard new.exchange.request.method.isIdempotent else { return "a request is sent twice" }
            resends += 1
        case .declinedByBackend: resends += 1
        default: break
        }
        let isAllowed: Bool = !new.peers.hasResponseStarted && new.peers.isReplayable && resends <= Exchange.maxResends
        return isAllowed ? nil : "a retry that must not be"
    }

    private static func headViolation(_ move: Move, _ old: SimulatedWorker, _ new: SimulatedWorker) -> String? {
        let (peers, request): (Peers, RequestTraits) = (new.peers, new.exchange.request)
        let backendAwaitsBody: Bool = peers.backendLacksBody && peers.intake == .reading && !peers.isWithholding
        if case .challenge = move, backendAwaitsBody, !new.isResponseDeferred { return "a challenge cuts its upload" }
        if new.isResponseDeferred, !backendAwaitsBody { return "a challenge waits for nothing" }
        guard !new.actions.isDisjoint(with: [.forwardResponse, .respond]) else { return nil }
        if old.peers.head != nil { return "a second response" }
        guard let head = peers.head, peers.unreadParts > 0 else { return nil }
        let wantsRest: Bool = peers.isConfirmed && backendAwaitsBody && head.isPersistent
        let canStayOpen: Bool = request.version == .http11 && request.isPersistent && !new.isDraining
        if new.framing.announcesClose {
            return wantsRest && canStayOpen ? "Connection: close stops the upload of curl" : nil
        }
        return wantsRest ? nil : "keep-alive is promised although nobody wants the rest of the body"
    }

    /// Judges an exchange that goes on after its response.
    private static func waitViolation(_ worker: SimulatedWorker) -> String? {
        let peers: Peers = worker.peers
        guard peers.isResponseComplete, worker.next == nil else { return nil }
        guard peers.isConfirmed, !peers.isWithholding else { return "the exchange waits for a body that nobody wants" }
        let awaitsClient: Bool = peers.unreadParts > 0 && worker.isReceivingBody
        guard awaitsClient || peers.progress == .blocked else { return "the exchange waits for nothing" }
        if peers.intake != .reading, worker.framing.announcesClose { return "a body is discarded before a close" }
        let isSilentStream: Bool = worker.exchange.request.version == .http2 && peers.heldParts == 0
        return worker.uploadTimer == (isSilentStream ? .silentStream : .idle) ? nil : "the upload has the wrong timer"
    }

    private static func endViolation(_ move: Move, _ old: SimulatedWorker, _ new: SimulatedWorker) -> String? {
        let (peers, actions): (Peers, ExchangeActions) = (new.peers, new.actions)
        if actions.contains(.poolBackend) {
            guard case .responseEnd(isClean: true, _) = move, !peers.backendLacksBody,
                !actions.contains(.discardBackend)
            else { return "an unclean backend connection is kept" }
        }
        if peers.isResponseComplete != old.peers.isResponseComplete, !actions.contains(.endResponse) {
            return "the end of the response is held back"
        }
        let endings: Int = actions.intersection(.terminalActions).rawValue.nonzeroBitCount
        guard endings == (new.exchange.isFinished ? 1 : 0) else { return "\(endings) endings" }
        guard let next = new.next else { return nil }
        if peers.connection != .none { return "a backend connection is left behind" }
        let mustClose: Bool = new.framing.announcesClose || peers.hasClientEnded || new.isDraining
        if next == .keepAlive {
            if peers.unreadParts > 0 { return "the next request follows an unread body" }
            return mustClose ? "a next request on a connection that was to end" : nil
        }
        return peers.isResponseComplete && !mustClose && !move.isInterruption ? "a promised connection closes" : nil
    }

    /// Judges the end of an exchange whose response is complete.
    private static func uploadViolation(_ move: Move, _ old: SimulatedWorker, _ new: SimulatedWorker) -> String? {
        let peers: Peers = new.peers
        guard peers.isResponseComplete, new.next != nil else { return nil }
        if new.actions.contains(.truncate) { return "the upload fails a complete response" }
        let isCut: Bool =
            peers.isConfirmed && peers.backendLacksBody && peers.intake != .refused && !peers.isWithholding
        if isCut, peers.intake == .reading, !move.isInterruption { return "a confirmed upload is cut without need" }
        if old.peers.isResponseComplete, new.exchange.isBackendClosing { return "a backend is reset while it reads" }
        let expected: LocalResponse? =
            if case .event(.timeout(.clientWrite)) = move { .clientTooSlow } else if isCut { .incompleteRequest } else {
                nil
            }
        return new.exchange.loggedFailure == expected ? nil : "the log has the wrong reason"
    }
}
