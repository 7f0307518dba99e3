import Model
import Posix
import TLS

extension ReplicatedACMEState {
    /// Returns the name whose certificate should be ordered next, or nil if none is due.
    ///
    /// - Parameters:
    ///   - keyID: The ID of the available encryption key. A certificate whose private key was sealed with another key
    ///     is unusable and must be ordered again.
    ///   - revision: The revision of the active configuration.
    package func nextDue(
        of configured: [ACMEManagedName], keyID: UInt64, revision: ConfigurationRevision, at now: WallTime
    ) -> ACMEManagedName? {
        let due = configured.filter { isDue($0, keyID: keyID, at: now) && mayAttempt($0.name, revision, at: now) }
        // Names without a certificate come first, followed by those that expire soonest.
        return due.min { notAfterSeconds(of: $0) < notAfterSeconds(of: $1) }
    }

    private func notAfterSeconds(of configured: ACMEManagedName) -> Int64 {
        entries[configured.name]?.notAfterSeconds ?? 0
    }

    private func isDue(_ configured: ACMEManagedName, keyID: UInt64, at now: WallTime) -> Bool {
        guard let entry = entries[configured.name] else { return true }
        return entry.directory != configured.directory || entry.key.keyID != keyID
            || now.millisecondsSince1970 / 1000 >= entry.renewalSeconds
    }

    /// Returns whether a certificate for `name` may be ordered again, because the backoff after the last failure has
    /// elapsed. A new configuration revision shortens the backoff to the minimum.
    package func mayAttempt(_ name: String, _ revision: ConfigurationRevision, at now: WallTime) -> Bool {
        guard let failure = failures[name], now < failure.retryAt else { return true }
        let age = now.millisecondsSince1970 - failure.at.millisecondsSince1970
        return failure.revision != revision && age >= Int64(Self.minBackoff.count / 1_000_000)
    }

    private static let minBackoff = Nanoseconds.seconds(60)
    /// The initial backoff after a failure that ends an ACME order. CAs allow five failed validations per hour.
    private static let backoffAfterRejection = Nanoseconds.seconds(300)
    private static let maxBackoff = Nanoseconds.seconds(3600)

    /// Returns the record of one more consecutive failure to obtain a certificate for `name`, with the retry time set
    /// by exponential backoff.
    package func failureRecord(
        _ failure: ACMEError, of name: String, revision: ConfigurationRevision, at now: WallTime
    ) -> ACMEFailureRecord {
        let count = (failures[name]?.count ?? 0) + 1
        let initialBackoff = failure.endsOrder ? Self.backoffAfterRejection : Self.minBackoff
        let exponentialBackoff = min(initialBackoff * (1 << UInt64(min(count - 1, 16))), Self.maxBackoff)
        let backoff = max(exponentialBackoff, failure.retryAfter ?? .zero)
        return ACMEFailureRecord(
            count: count, reason: "\(failure)", help: failure.hint, at: now,
            retryAt: WallTime(millisecondsSince1970: now.millisecondsSince1970 + Int64(backoff.count / 1_000_000)),
            revision: revision)
    }

    /// Returns the host names whose ACME state can be removed: those that are no longer configured and whose
    /// certificate has expired or was never issued.
    package func obsoleteNames(besides configured: [ACMEManagedName], at now: WallTime) -> [String] {
        let names = Set(configured.map(\.name))
        let expired = entries.filter { $0.value.notAfterSeconds <= now.millisecondsSince1970 / 1000 }.keys
        return Set(expired).union(failures.keys.filter { entries[$0] == nil }).subtracting(names).sorted()
    }
}
