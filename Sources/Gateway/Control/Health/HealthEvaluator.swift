import Model

/// Turns a backend's probe results into a health verdict. The first result decides immediately, unless it is a failure
/// of a backend that was up. After that, the verdict changes after `rise` consecutive successes or `fall` consecutive
/// failures. If a backend stays down for a different reason, the reason is updated after `fall` such results.
package struct HealthEvaluator: Sendable {
    /// The current verdict with the reason from the probe result that caused it, or nil before the first result.
    package private(set) var verdict: HealthVerdict?
    private let rise: Int
    private let fall: Int
    private let wasUp: Bool
    /// The number of consecutive probe results that contradict the current verdict.
    private var opposingStreak = 0
    /// The latest failure of a down backend, if it differs from the reason in the health verdict. It replaces that
    /// reason after `fall` consecutive occurrences, which `candidateStreak` counts.
    private var candidate: HealthVerdict?
    private var candidateStreak = 0
    private var passesSinceBusy: Int = 0
    /// A busy backend passes some of its checks, and other nodes need several to find it up again.
    private static let passesToEndBusyState: Int = 5

    package init(rise: Int, fall: Int, wasUp: Bool = false) {
        self.wasUp = wasUp
        self.rise = rise
        self.fall = fall
    }

    /// Whether the last result contradicts the verdict, and further ones must confirm it.
    var awaitsConfirmation: Bool { opposingStreak > 0 }

    /// Records a probe result and returns true if the verdict changed.
    package mutating func record(_ result: HealthProbeResult) -> Bool {
        guard let status = result.healthStatus else { return false }
        let isSuccess = status == .up
        if verdict?.status == status {
            opposingStreak = 0
            return status == .down ? updateDownReason(result) : updateBusyState(result)
        }
        candidate = nil
        passesSinceBusy = 0
        opposingStreak += 1
        let contradicts = verdict != nil || wasUp && !isSuccess
        if contradicts && opposingStreak < (isSuccess ? rise : fall) { return false }
        opposingStreak = 0
        verdict = HealthVerdict(status, after: result)
        return true
    }

    /// Returns true if a backend that stays up has become busy, or has ceased to be.
    private mutating func updateBusyState(_ result: HealthProbeResult) -> Bool {
        passesSinceBusy = result == .busy ? 0 : passesSinceBusy + 1
        guard verdict?.isBusy == true ? passesSinceBusy >= Self.passesToEndBusyState : result == .busy else {
            return false
        }
        verdict = HealthVerdict(.up, after: result)
        return true
    }

    /// Records a failure of a backend that is already down, and returns true if the failure becomes the verdict's new
    /// reason.
    private mutating func updateDownReason(_ result: HealthProbeResult) -> Bool {
        let newVerdict = HealthVerdict(.down, after: result)
        if newVerdict == verdict {
            candidate = nil
            return false
        }
        // Whether a backend declines decides whether it gets clients, even if its reply has a new text each time.
        let changesUse = newVerdict.isDeclining != verdict?.isDeclining
        let isRepeated = changesUse ? candidate?.isDeclining == newVerdict.isDeclining : candidate == newVerdict
        candidateStreak = isRepeated ? candidateStreak + 1 : 1
        candidate = newVerdict
        // Such texts would otherwise become a change of the replicated state with every check.
        guard candidateStreak >= (newVerdict.isDeclining && !changesUse ? max(fall, 2) : fall) else { return false }
        candidate = nil
        verdict = newVerdict
        return true
    }
}
