import Posix
import TLS

extension ManagedCertificates {
    /// Returns the name whose certificate should be ordered next, or nil if none is due.
    ///
    /// - Parameters:
    ///   - keyID: The ID of the available encryption key. A certificate whose private key was sealed with another key
    ///     is unusable and must be ordered again.
    ///   - revision: The revision of the active configuration.
    package func next(
        of wanted: [ACMEManagedName], key: UInt64, revision: Revision, at now: WallTime
    ) -> ACMEManagedName? {
        let due = wanted.filter { isDue($0, key: key, at: now) && mayTry($0.name, revision, at: now) }
        // Names without a certificate come first, followed by those that expire soonest.
        return due.min { endSeconds(of: $0) < endSeconds(of: $1) }
    }

    private func endSeconds(of wanted: ACMEManagedName) -> Int64 { entries[wanted.name]?.endSeconds ?? 0 }

    private func isDue(_ wanted: ACMEManagedName, key: UInt64, at now: WallTime) -> Bool {
        guard let entry = entries[wanted.name] else { return true }
        return entry.directory != wanted.directory || entry.key.key != key
            || now.millisecondsSince1970 / 1000 >= entry.renewalSeconds
    }

    /// Returns whether the backoff after the last failure for `name` has elapsed. A new configuration revision shortens
    /// the backoff to the minimum.
    package func mayTry(_ name: String, _ revision: Revision, at now: WallTime) -> Bool {
        guard let failure = failures[name], now < failure.nextAt else { return true }
        let age = now.millisecondsSince1970 - failure.at.millisecondsSince1970
        return failure.revision != revision && age >= Int64(Self.shortestPause.count / 1_000_000)
    }

    private static let shortestPause = Nanoseconds.seconds(60)
    /// The initial backoff after a failure that ends the order. CAs allow five failed validations per hour.
    private static let pauseAfterRefusal = Nanoseconds.seconds(300)
    private static let longestPause = Nanoseconds.seconds(3600)

    /// Returns the record for another consecutive failure, with the retry time set by exponential backoff.
    package func failure(
        _ failure: ACMEError, of name: String, revision: Revision, at now: WallTime
    ) -> CertificateFailureRecord {
        let count = (failures[name]?.count ?? 0) + 1
        let first = failure.endsOrder ? Self.pauseAfterRefusal : Self.shortestPause
        let grown = min(first * (1 << UInt64(min(count - 1, 16))), Self.longestPause)
        let pause = max(grown, failure.pause ?? .zero)
        return CertificateFailureRecord(
            count: count, reason: "\(failure)", help: failure.help, at: now,
            nextAt: WallTime(millisecondsSince1970: now.millisecondsSince1970 + Int64(pause.count / 1_000_000)),
            revision: revision)
    }

    /// Returns the names whose records can be removed: those that are no longer configured and whose certificate has
    /// expired or was never issued.
    package func leftovers(besides wanted: [ACMEManagedName], at now: WallTime) -> [String] {
        let names = Set(wanted.map(\.name))
        let over = entries.filter { $0.value.endSeconds <= now.millisecondsSince1970 / 1000 }.keys
        return Set(over).union(failures.keys.filter { entries[$0] == nil }).subtracting(names).sorted()
    }
}
