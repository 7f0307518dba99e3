import HTTP
import Posix
import Testing

@testable import GatewayTestKit

/// Runs random walks through connections and their requests. For any order of client and backend events, the actions
/// that the worker is given must preserve the invariants.
@Suite struct ExchangeWalkTests {
    @Test(arguments: (1...20).map { UInt64($0) * 104_729 })
    func randomWalksPreserveInvariants(seed: UInt64) {
        var random = MessageMutator(seed: seed)
        for _ in 0..<200 {
            var walk = ExchangeWalk()
            for _ in 0..<60 where !walk.isClosed {
                if let violation = walk.step(&random) {
                    Issue.record("seed \(seed): \(violation) after \(walk.trace)")
                    return
                }
            }
        }
    }
}

/// A model of a worker that generates only possible events and checks the actions that come back.
private struct ExchangeWalk {
    private enum BackendPhase { case none, connecting, serving }

    private var client = SimulatedHTTP1Connection(.get)
    private var isIdle = true
    private(set) var isClosed = false
    /// The events so far. They are formatted only if the walk violates a rule, because formatting takes longer than the
    /// walk.
    var trace: [Any] = []
    private var upstream = BackendPhase.none
    private var isHeadUnparsed = false
    private var isDraining = false
    private var hasBody = false
    private var clientEnded = false
    private var upstreamEnded = false
    private var responseStarted = false
    private var isResponding = false
    private var isReplayable = true
    private var replays = 0
    private var announcedClose = false

    private var exchange: Exchange { client.exchange }

    /// Starts a request or delivers one event. Returns the rule that the resulting actions violate, if any.
    mutating func step(_ random: inout MessageMutator) -> String? {
        if random.below(20) == 0 {
            client.drain()
            isDraining = true
            trace.append("drain")
        }
        if isIdle {
            startRequest(random.below(6) == 0 ? nil : .random(&random))
            return nil
        }
        let events = possibleEvents(&random)
        let event = events[random.below(events.count)]
        let actions = client.handle(event)
        trace.append(event)
        record(event)
        return violatedRule(event, actions)
    }

    /// - Parameter request: The request, or nil if its head cannot be parsed.
    private mutating func startRequest(_ request: RequestTraits?) {
        client.startRequest(request.map { Exchange($0) } ?? .forUnparsedHead)
        if let request { trace.append(request) } else { trace.append("unread head") }
        (isIdle, isHeadUnparsed, upstream) = (false, request == nil, request == nil ? .none : .connecting)
        hasBody = request.map { !$0.framing.isEmpty } ?? true
        (responseStarted, isResponding, isReplayable, replays, announcedClose) = (false, false, true, 0, false)
    }

    private func possibleEvents(_ random: inout MessageMutator) -> [ExchangeEvent] {
        if isHeadUnparsed { return [.invalidRequest(.bareLineFeed), .timeout(.request)] }
        var events: [ExchangeEvent] = [.clientLost, .timeout(.clientWrite)]
        if !clientEnded { events.append(.clientEOF) }
        if exchange.isTunnel {
            events += [.backendLost(.possiblyReceived), .timeout(.tunnel)]
            return upstreamEnded ? events : events + [.backendEOF(.possiblyReceived)]
        }
        if hasBody && !clientEnded {
            events += [
                .requestBody, .requestEnd, .requestEnd, .timeout(.request), .invalidRequest(.invalidChunkSize),
            ]
        }
        if isReplayable { events.append(.replayBufferDropped) }
        if upstream != .none { events.append(.timeout(.total)) }
        if exchange.canRetrySafely { events.append(.retry(.backendRefused(503))) }
        if exchange.canRetry { events.append(.declinedByBackend) }
        let delivery = RequestDeliveryProgress.allCases[random.below(RequestDeliveryProgress.allCases.count)]
        switch upstream {
        case .none: return events
        case .connecting:
            return events + [
                .connected, .connected, .connected, .connectFailed, .timeout(.connect), .unavailable, .unroutable,
                .respondedLocally(.tooManyConnections),
            ]
        case .serving where isResponding:
            return events + [
                .responseBody, .responseEnd(isClean: true), .responseEnd(isClean: false), .backendEOF(delivery),
                .backendLost(delivery), .invalidResponse(.invalidChunkSize), .timeout(.responseBody),
            ]
        case .serving:
            return events + [
                .responseStarted, .response(.random(&random)), .response(.random(&random)),
                .response(.random(&random)), .invalidResponse(.nulByte), .backendEOF(delivery),
                .backendLost(delivery), .timeout(.responseHead),
            ]
        }
    }

    private mutating func record(_ event: ExchangeEvent) {
        switch event {
        case .requestEnd: hasBody = false
        case .replayBufferDropped: isReplayable = false
        case .clientEOF: clientEnded = true
        case .backendEOF: upstreamEnded = true
        case .retry, .declinedByBackend: responseStarted = false
        case .responseStarted, .response: responseStarted = true
        case .connected: upstream = .serving
        case .invalidRequest, .requestBody, .clientLost, .unroutable, .respondedLocally, .servedFromCache, .unavailable,
            .connectFailed,
            .invalidResponse, .responseBody, .responseEnd, .backendLost, .timeout:
            break
        }
    }

    private mutating func violatedRule(_ event: ExchangeEvent, _ actions: ExchangeActions) -> String? {
        if let violation = exchange.brokenInvariant { return "\(violation)" }
        if actions.contains(.poolBackend), actions.contains(.discardBackend) { return "kept and discarded" }
        if actions.contains(.poolBackend) {
            guard case .responseEnd(isClean: true) = event, !hasBody else { return "kept an unclean connection" }
        }
        if !actions.isDisjoint(with: [.poolBackend, .discardBackend]) { upstream = .none }
        if actions.contains(.retry) {
            if exchange.request.method.isIdempotent, event.mayHaveReachedBackend { replays += 1 }
            if responseStarted || !isReplayable || replays > Exchange.maxResends { return "a retry that must not be" }
            switch event {
            case .backendLost(let delivery) where delivery != .unsent && !exchange.request.method.isIdempotent:
                return "a request sent twice"
            case .retry where !exchange.request.method.isIdempotent: return "a request sent twice"
            default: break
            }
            if upstream != .none { return "a second backend connection" }
            upstream = .connecting
        }
        if actions.contains(.forwardResponse) || actions.contains(.respond) {
            if isResponding { return "a second response" }
            isResponding = true
            announcedClose = client.response.announcesClose
        }
        return violatedEndingRule(actions)
    }

    private mutating func violatedEndingRule(_ actions: ExchangeActions) -> String? {
        let endings: [ExchangeActions] = [.end, .truncate, .abandon]
        let count = endings.count(where: { !actions.isDisjoint(with: $0) })
        if count > 1 { return "two endings" }
        if exchange.isFinished != (count == 1) { return "over, or not" }
        guard let next = client.next else { return nil }
        if upstream != .none { return "a backend connection left behind" }
        isIdle = true
        switch next {
        case .close, .reset: isClosed = true
        case .keepAlive:
            if hasBody { return "a next request behind an unread body" }
            if announcedClose { return "a next request after an announced close" }
            if clientEnded { return "a next request from a client that ended" }
            if isDraining { return "a next request on a connection that was to end" }
        }
        return nil
    }
}

extension ExchangeEvent {
    /// Whether the backend may have received the request in the attempt that this event ended.
    fileprivate var mayHaveReachedBackend: Bool {
        switch self {
        case .retry, .declinedByBackend, .backendEOF(.possiblyReceived), .backendLost(.possiblyReceived),
            .backendLost(.unacknowledged):
            true
        default: false
        }
    }
}

extension RequestTraits {
    fileprivate static func random(_ random: inout MessageMutator) -> RequestTraits {
        let framings: [BodyFraming] = [.none, .none, .length(0), .length(9), .chunked]
        var traits = RequestTraits()
        traits.method = HTTPMethod.allCases[random.below(HTTPMethod.allCases.count)]
        traits.framing = framings[random.below(framings.count)]
        traits.version = random.below(4) == 0 ? .http10 : .http11
        traits.isPersistent = random.below(4) != 0
        traits.expectsContinue = !traits.framing.isEmpty && random.below(3) == 0
        traits.wantsUpgrade = traits.framing == .none && traits.version == .http11 && random.below(3) == 0
        return traits
    }
}

extension ResponseTraits {
    fileprivate static func random(_ random: inout MessageMutator) -> ResponseTraits {
        let framings: [BodyFraming] = [.none, .length(0), .length(9), .chunked, .untilClose]
        let statuses: [UInt16] = [100, 101, 103, 200, 200, 204, 304, 413, 500]
        var traits = ResponseTraits()
        traits.status = statuses[random.below(statuses.count)]
        traits.framing = traits.isInterim ? .none : framings[random.below(framings.count)]
        traits.isPersistent = random.below(3) != 0
        return traits
    }
}
