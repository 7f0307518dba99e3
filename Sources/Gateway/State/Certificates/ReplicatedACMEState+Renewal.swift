import Model
import Posix
import TLS

/// The pauses between attempts to obtain a certificate.
package enum ACMEBackoff {
    /// The shortest time between two orders for one name, and the shortest pause after a failure.
    package static let minimum = Nanoseconds.seconds(60)
    /// The initial backoff after a failure that ends an ACME order. CAs allow five failed validations per hour.
    private static let afterRejection = Nanoseconds.seconds(300)
    private static let maximum = Nanoseconds.seconds(3600)
    /// The longest `Retry-After` that is honored.
    package static let maximumRetryAfter = Nanoseconds.seconds(7 * 86_400)

    /// Returns the pause after the `count`th consecutive failure.
    package static func pause(afterFailures count: UInt32, _ failure: ACMEError? = nil) -> Nanoseconds {
        let initial = failure?.endsOrder == true ? afterRejection : minimum
        return max(min(initial * (1 << UInt64(min(max(count, 1) - 1, 16))), maximum), failure?.retryAfter ?? .zero)
    }
}

extension ReplicatedACMEState {
    /// Returns whether the name needs a new certificate.
    ///
    /// - Parameters:
    ///   - keyID: The ID of the available encryption key. A certificate whose private key was sealed with another key
    ///     is unusable and must be ordered again.
    ///   - suggestion: The renewal time that the CA suggests, if it is not replicated.
    package func isDue(_ managed: ACMEManagedName, keyID: UInt64, suggestion: Int64? = nil, at now: WallTime) -> Bool {
        guard let entry = entries[managed.name] else { return true }
        if entry.directory != managed.directory || entry.options != managed.options || entry.key.keyID != keyID {
            return true
        }
        let earliest = WallTime(secondsSince1970: Int(entry.notBeforeSeconds)) + ACMEBackoff.minimum
        return now >= earliest && now.secondsSince1970 >= suggestion ?? entry.renewalSeconds
    }

    /// Returns whether a certificate for `name` may be ordered again, because the backoff after the last failure has
    /// elapsed. A new configuration revision shortens the backoff to the minimum.
    package func mayAttempt(_ name: String, _ revision: ConfigurationRevision, at now: WallTime) -> Bool {
        guard let failure = failures[name], now < failure.retryAt else { return true }
        // A failure in the future was recorded by a wrong clock.
        if failure.at > now + ACMEBackoff.minimum { return true }
        return failure.revision != revision && now >= failure.at + ACMEBackoff.minimum
    }

    /// Returns the record of one more consecutive failure to obtain a certificate for `name`, with the retry time set
    /// by exponential backoff.
    package func failureRecord(
        _ failure: ACMEError, of name: String, revision: ConfigurationRevision, level: FeatureLevel, at now: WallTime
    ) -> ACMEFailureRecord {
        let count = min(failures[name]?.count ?? 0, .max - 1) + 1
        return ACMEFailureRecord(
            count: count, reason: "\(failure)".shortenedKeepingLinks(toBytes: Limit.textBytes(at: level)),
            help: failure.hint, at: now, retryAt: now + ACMEBackoff.pause(afterFailures: count, failure),
            revision: revision)
    }

    /// Returns the names whose ACME state can be removed. A name that is no longer configured keeps its certificate
    /// until it expires or the configured names need the room.
    package func obsoleteNames(besides configured: some Collection<String>, level: FeatureLevel, at now: WallTime)
        -> [String]
    {
        // Usually all names are configured, and counting them is cheaper than collecting them.
        func candidates<Value>(_ values: ShardedDictionary<Value>) -> [String] {
            values.isEmpty || configured.count(where: { values[$0] != nil }) == values.count ? [] : values.map(\.key)
        }
        let known = Set(candidates(entries) + candidates(failures) + candidates(orders))
        let unused = known.subtracting(configured).map { (entries[$0]?.notAfterSeconds ?? .min, $0) }.sorted { $0 < $1 }
        let excess = unused.count + configured.count - Limit.names(at: level)
        return unused.prefix(max(excess, unused.count { $0.0 <= now.secondsSince1970 })).map(\.1)
    }
}
