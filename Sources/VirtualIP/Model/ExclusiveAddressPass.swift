import Posix

/// How long the last pass of an address's needs counts.
package struct ExclusiveAddressPass: Equatable, Sendable {
    package var claimUntil: Instant
    /// This is later, because a holder tolerates failed checks up to `fall`.
    package var keepUntil: Instant

    package static let expired = ExclusiveAddressPass(claimUntil: .zero, keepUntil: .zero)

    package init(claimUntil: Instant, keepUntil: Instant) {
        self.claimUntil = claimUntil
        self.keepUntil = keepUntil
    }
}
