import Model
import Posix

/// What the workers have to shed at the moment.
package struct OverloadDecision: Equatable, Sendable {
    package var stage: OverloadStage = .normal
    /// The classes that hold most of the memory. Only their sockets are shrunk, and only they are refused or aborted.
    package var heavyClasses: Set<WorkClass> = []
    /// The fraction of the idle connections' memory that is to be freed now.
    package var idleShare: Double = 0
    /// The fraction of the heavy classes' memory that is to be freed now.
    package var abortShare: Double = 0
    /// Whether `stage` is that of the kernel's TCP memory, and not that of the node's budget.
    package var isForTCPMemory: Bool = false

    /// Combines the decision for the node's budget with that for TCP memory. The later stage chooses the classes, so
    /// that none is refused for a budget that still has room.
    package func merging(tcp: OverloadDecision) -> OverloadDecision {
        guard !tcp.heavyClasses.isEmpty, heavyClasses.isEmpty || tcp.stage >= stage else { return self }
        var merged: OverloadDecision = tcp
        merged.idleShare = idleShare
        if tcp.stage == stage {
            merged.heavyClasses.formUnion(heavyClasses)
            merged.abortShare = max(abortShare, tcp.abortShare)
        }
        return merged
    }
}

/// Decides what a node gives up as its memory approaches the budget, or its sockets the kernel's limit for TCP.
package struct OverloadPolicy: Sendable {
    /// Shrunk caches would otherwise be refilled and emptied many times a second.
    private static let cooldown: Nanoseconds = .seconds(5)

    private let budget: MemoryBudget
    private var shrinksUntil: Instant = .zero
    private var tcpShrinksUntil: Instant = .zero

    package init(_ budget: MemoryBudget) { self.budget = budget }

    private static func percentage(of stage: OverloadStage) -> Int {
        switch stage {
        case .normal: 0
        case .shrinking: 60
        case .skippingCompression: 70
        case .closingIdle: 75
        case .refusing: 80
        case .aborting: 90
        }
    }

    /// A limit, and the part of it that is meant to be full.
    private struct Limit {
        let bytes: Int
        var reservedBytes: Int = 0

        var room: Int { bytes - reservedBytes }

        func threshold(of stage: OverloadStage) -> Int {
            reservedBytes + room / 100 * OverloadPolicy.percentage(of: stage)
        }
    }

    /// A cache whose size the operator has chosen is meant to be full, so the stages apply to the rest of the budget.
    private func limit(cachedBytes: Int) -> Limit {
        Limit(bytes: budget.bytes, reservedBytes: min(cachedBytes, budget.reservedCacheBytes))
    }

    /// Returns whether either budget would reach the first stage.
    func isShort(usedBytes: Int, cachedBytes: Int, tcpBytes: Int, tcpLimitBytes: Int) -> Bool {
        usedBytes >= limit(cachedBytes: cachedBytes).threshold(of: .shrinking)
            || tcpBytes >= Limit(bytes: tcpLimitBytes).threshold(of: .shrinking)
    }

    /// - Parameter holdings: The part of `usedBytes` that each class of work holds.
    package mutating func decide(usedBytes: Int, cachedBytes: Int, holdings: [WorkClass: Int], at now: Instant)
        -> OverloadDecision
    {
        let limit: Limit = limit(cachedBytes: cachedBytes)
        return Self.decide(usedBytes, of: limit, holdings, shrinksUntil: &shrinksUntil, at: now)
    }

    /// Compressors and idle connections hold no TCP memory, so their stages are left out.
    ///
    /// - Parameter holdings: The part of `tcpBytes` that the sockets of each class of work hold.
    package mutating func decide(tcpBytes: Int, limitBytes: Int, holdings: [WorkClass: Int], at now: Instant)
        -> OverloadDecision
    {
        var decision: OverloadDecision = Self.decide(
            tcpBytes, of: Limit(bytes: limitBytes), holdings, shrinksUntil: &tcpShrinksUntil, at: now)
        if decision.stage < .refusing { decision.stage = min(decision.stage, .shrinking) }
        (decision.idleShare, decision.isForTCPMemory) = (0, true)
        return decision
    }

    private static func decide(
        _ usedBytes: Int, of limit: Limit, _ holdings: [WorkClass: Int], shrinksUntil: inout Instant, at now: Instant
    ) -> OverloadDecision {
        func excess(over stage: OverloadStage) -> Int { usedBytes - limit.threshold(of: stage) }
        var decision: OverloadDecision = OverloadDecision()
        if excess(over: .shrinking) >= 0 { shrinksUntil = now + Self.cooldown }
        guard now < shrinksUntil else { return decision }
        decision.stage = max(OverloadStage.allCases.last { excess(over: $0) >= 0 } ?? .normal, .shrinking)

        // If the memory is taken by something else, such as a huge configuration, shedding clients does not help.
        let room: Int = limit.room
        guard holdings.values.reduce(0, +) >= room / 16, let largest: Int = holdings.values.max() else {
            return decision
        }
        let heavy: [WorkClass: Int] = holdings.filter { $0.value >= largest / 4 }
        decision.heavyClasses = Set(heavy.keys)
        if decision.stage >= .closingIdle, let idleBytes: Int = holdings[.idle], idleBytes >= room / 64 {
            decision.idleShare = Self.share(freeing: excess(over: .closingIdle), of: idleBytes)
        }
        if decision.stage == .aborting {
            decision.abortShare = Self.share(
                freeing: excess(over: .aborting) + room / 50, of: heavy.values.reduce(0, +))
        }
        return decision
    }

    /// Holdings are estimates, so at most a quarter is shed before the memory is measured again.
    private static func share(freeing bytes: Int, of held: Int) -> Double { min(Double(bytes) / Double(held), 0.25) }
}
