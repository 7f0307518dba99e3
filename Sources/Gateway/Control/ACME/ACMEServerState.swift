import Model
import Posix
import State

/// The leader's state for one ACME server and the cluster's account there.
struct ACMEServerState {
    /// The number of names in a row whose first new order must be refused before all names pause.
    private static let refusalsBeforePause = 3
    private static let accountReplacementInterval = Nanoseconds.seconds(3600)

    /// The names that are due, with the most urgent one last.
    var queue: [String] = []
    private(set) var pause: (time: ACMEPause, cause: ACMEError)?
    /// The account that the server has deactivated or forgotten.
    private(set) var refusedAccount: ACMEAccount?
    private(set) var contactProblem: ACMEProblem?
    /// The settings with which the account was last registered or updated.
    private var confirmed: (email: String?, externalAccountID: String?)?
    private var failureCount: UInt32 = 0
    private var refusedOrderCount = 0
    private var nextAccountReplacement = Instant.zero

    /// Until the account is confirmed, only one name at a time may contact the server.
    func isAccountConfirmed(for settings: ACMESettings) -> Bool {
        confirmed.map { $0 == (settings.email, settings.externalAccount?.id) } ?? false
    }

    func isPaused(_ inputs: ACMEInputs) -> Bool { pause?.time.isOver(inputs) == false }

    mutating func confirmAccount(for settings: ACMESettings, contactProblem: ACMEProblem?) {
        (confirmed, refusedAccount) = ((settings.email, settings.externalAccount?.id), nil)
        self.contactProblem = contactProblem
    }

    mutating func doubtAccount() { confirmed = nil }

    mutating func noteSuccess() { (failureCount, refusedOrderCount) = (0, 0) }

    /// Returns whether a new account may be registered in place of `account`.
    mutating func replace(_ account: ACMEAccount, at now: Instant) -> Bool {
        if refusedAccount == account { return true }
        guard now >= nextAccountReplacement else { return false }
        (refusedAccount, confirmed, nextAccountReplacement) = (account, nil, now + Self.accountReplacementInterval)
        return true
    }

    /// - Parameter isFirst: Whether the name had not failed before. Names that keep failing say nothing about others.
    mutating func note(
        _ failure: ACMEError, _ scope: ACMEIssuanceStateMachine.FailureScope, isFirst: Bool, _ inputs: ACMEInputs
    ) {
        if scope == .newOrder, isFirst { refusedOrderCount += 1 }
        let affectsAll =
            scope == .server || scope == .newOrder && isFirst && refusedOrderCount >= Self.refusalsBeforePause
        guard affectsAll, !isPaused(inputs) else { return }
        failureCount += 1
        // A limit on a few names must not stop all others for as long as it lasts.
        let length = ACMEBackoff.pause(afterFailures: failureCount, scope == .server ? failure : nil)
        (pause, confirmed) = ((ACMEPause(length, inputs), failure), nil)
    }
}
