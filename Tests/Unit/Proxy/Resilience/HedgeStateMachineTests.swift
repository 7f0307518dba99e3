import Posix
import Proxy
import Testing

/// Tests which of a request's two attempts, the primary or the hedge, continues.
@Suite struct HedgeStateMachineTests {
    private static func after(_ events: HedgeStateMachine.Event...) -> HedgeStateMachine {
        var hedge = HedgeStateMachine()
        for event in events { _ = hedge.handle(event) }
        return hedge
    }

    @Test func hedgeWinsIfItRespondsFirst() {
        var hedge = HedgeStateMachine()
        #expect(hedge.handle(.primarySent) == .arm)
        #expect(hedge.handle(.delayElapsed(canHedge: true)) == .connectHedge)
        #expect(hedge.handle(.hedgeConnected) == .sendHedge)
        #expect(hedge.handle(.hedgeResponded(isFailure: false)) == .promoteHedge)
        #expect(hedge.phase == .finished)
    }

    @Test func fastPrimaryIsNotHedged() {
        var hedge = Self.after(.primarySent)
        #expect(hedge.handle(.primaryResponded) == .none)
        #expect(hedge.handle(.delayElapsed(canHedge: true)) == .none)
    }

    @Test func noHedgeWithoutBudget() {
        var hedge = Self.after(.primarySent)
        #expect(hedge.handle(.delayElapsed(canHedge: false)) == .none)
        #expect(hedge.handle(.primaryFailed) == .none)
        #expect(hedge.handle(.primarySent) == .none, "one decision a request")
    }

    @Test func hedgeReplacesFailedPrimaryOnlyOnceSent() {
        var connecting = Self.after(.primarySent, .delayElapsed(canHedge: true))
        #expect(connecting.handle(.primaryFailed) == .cancelHedge, "a retry finds a backend by itself")
        var hedging = Self.after(.primarySent, .delayElapsed(canHedge: true), .hedgeConnected)
        #expect(hedging.handle(.primaryFailed) == .promoteHedge)
        #expect(hedging.handle(.primaryFailed) == .none, "what is left is an attempt like any other")
    }

    @Test func retryBeforeDelayRearmsTimer() {
        var hedge = Self.after(.primarySent)
        #expect(hedge.handle(.primaryFailed) == .none)
        #expect(hedge.handle(.primarySent) == .arm)
        #expect(hedge.handle(.delayElapsed(canHedge: true)) == .connectHedge)
    }

    @Test(arguments: [
        HedgeStateMachine.Event.hedgeFailed, .hedgeResponded(isFailure: true), .primaryResponded, .ended,
    ])
    func abandonsHedge(event: HedgeStateMachine.Event) {
        var hedging = Self.after(.primarySent, .delayElapsed(canHedge: true), .hedgeConnected)
        #expect(hedging.handle(event) == .cancelHedge)
    }

    /// For any order of events, a request has at most one hedge, and that hedge ends exactly once.
    @Test(arguments: 0..<50)
    func invariantsHoldForAnyEventOrder(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let events: [HedgeStateMachine.Event] = [
            .primarySent, .delayElapsed(canHedge: true), .delayElapsed(canHedge: false), .hedgeConnected, .hedgeFailed,
            .hedgeResponded(isFailure: true), .hedgeResponded(isFailure: false), .primaryResponded, .primaryFailed,
        ]
        for _ in 0..<200 {
            var hedge = HedgeStateMachine()
            var (started, connected, dropped, replaced) = (0, 0, 0, 0)
            for step in 0...40 {
                let event = step == 40 ? HedgeStateMachine.Event.ended : events[Int(random.below(UInt32(events.count)))]
                switch hedge.handle(event) {
                case .none: break
                case .arm: #expect(started == 0)
                case .connectHedge: started += 1
                case .sendHedge:
                    connected += 1
                    #expect(started == 1 && dropped == 0)
                case .cancelHedge: dropped += 1
                case .promoteHedge:
                    replaced += 1
                    #expect(connected == 1)
                }
                #expect(started <= 1 && connected <= started && dropped + replaced <= started)
            }
            #expect(dropped + replaced == started)
            #expect([.unused, .finished].contains(hedge.phase))
        }
    }
}
