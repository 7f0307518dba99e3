import Model
import Posix
import Raft
import TLS

/// The replicated ACME state: the issued certificates and everything that a new leader needs to resume an order.
/// Private keys are stored encrypted (sealed).
package struct ReplicatedACMEState: Equatable, Sendable {
    /// The ACME accounts, keyed by the CA's directory URL. All account keys are sealed with the same encryption key.
    package internal(set) var accounts: [String: ACMEAccount] = [:]
    /// The unfinished orders, by name. Below feature level 3, only the latest is kept.
    package private(set) var orders = ShardedDictionary<ACMEOrderRecord>()
    /// The challenges of `orders`, which all nodes must serve.
    package private(set) var challenges: [String: ACMEChallenge] = [:]
    /// The issued certificates, by name.
    package private(set) var entries = ShardedDictionary<IssuedACMECertificate>()
    /// The number of `entries` and `orders` that each encryption key has sealed.
    private var sealedCounts: [UInt64: Int] = [:]
    /// The TXT records of dns-01 challenges that may exist and must be removed, with the name that each was added for.
    package internal(set) var dnsRecords: [DNSChallengeRecord: String] = [:]
    /// The orders of the last hour, by the leaders' wall clocks. It stays empty below feature level 3.
    package internal(set) var recentOrders = ACMEOrderWindow()
    /// The failures to issue or renew a certificate since the last success, keyed by host name.
    package internal(set) var failures = ShardedDictionary<ACMEFailureRecord>()
    /// The Raft term of the leader that last changed the ACME state. Changes from earlier terms are refused.
    package internal(set) var term = Term.zero

    package init() {}

    package enum Limit {
        package static let accounts = 16
        package static let urlBytes = 2_048
        /// The maximum size of a certificate together with its intermediates.
        package static let chainBytes = 32 << 10
        package static let keyBytes = 8 << 10
        package static let dnsRecords = 1_024

        package static func names(at level: FeatureLevel) -> Int {
            level >= .third ? GatewayLimits.managedNames : GatewayLimits.legacyManagedNames
        }

        package static func textBytes(at level: FeatureLevel) -> Int { level >= .third ? 2_048 : 512 }
    }

    /// The ID of the encryption key that the private keys are sealed with, or nil if nothing is sealed yet.
    package var sealingKeyID: UInt64? { accounts.values.first?.key.keyID }

    /// The IDs of all encryption keys that a private key is sealed with.
    package var usedKeyIDs: Set<UInt64> { Set(sealedCounts.keys).union(accounts.values.map(\.key.keyID)) }

    /// A value that identifies `challenges`. Nodes report it to confirm that they serve them.
    package var challengeMark: UInt64 { challenges.values.reduce(0) { $0 &+ $1.fingerprint } }

    mutating func setOrder(_ order: ACMEOrderRecord?, of name: String) {
        guard orders[name] != order else { return }
        count(order?.key, insteadOf: orders[name]?.key)
        (orders[name], challenges[name]) = (order, order?.challenge)
    }

    mutating func setEntry(_ entry: IssuedACMECertificate?, of name: String) {
        guard entries[name] != entry else { return }
        count(entry?.key, insteadOf: entries[name]?.key)
        entries[name] = entry
    }

    private mutating func count(_ new: SealedSecret?, insteadOf old: SealedSecret?) {
        if let id = new?.keyID { sealedCounts[id, default: 0] += 1 }
        if let id = old?.keyID, let count = sealedCounts[id] { sealedCounts[id] = count > 1 ? count - 1 : nil }
    }

    mutating func updateSealedValues(_ body: (inout SealedSecret, _ purpose: String) -> Void) {
        accounts.update { body(&$1.key, ACMEAccount.sealingContext($0)) }
        for (name, var entry) in entries {
            body(&entry.key, IssuedACMECertificate.sealingContext(name))
            setEntry(entry, of: name)
        }
        for (name, var order) in orders {
            body(&order.key, IssuedACMECertificate.sealingContext(name))
            setOrder(order, of: name)
        }
    }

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
        guard now >= earliest else { return false }
        return entry.isScheduledRenewalDue(at: now) || now.secondsSince1970 >= suggestion ?? entry.renewalSeconds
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
        _ failure: ACMEError, of name: String, revision: ConfigurationRevision, at now: WallTime
    ) -> ACMEFailureRecord {
        let count = min(failures[name]?.count ?? 0, .max - 1) + 1
        return ACMEFailureRecord(
            count: count, reason: "\(failure)".shortenedKeepingLinks(toBytes: Limit.textBytes(at: .newest)),
            help: failure.hint, at: now, retryAt: now + ACMEBackoff.pause(afterFailures: count, failure),
            revision: revision)
    }

    /// Returns the names whose ACME state can be removed. A name that is no longer configured keeps its certificate
    /// until it expires or the configured names need the room.
    package func obsoleteNames(besides configured: some Collection<String>, at now: WallTime)
        -> [String]
    {
        // Usually all names are configured, and counting them is cheaper than collecting them.
        func candidates<Value>(_ values: ShardedDictionary<Value>) -> [String] {
            values.isEmpty || configured.count(where: { values[$0] != nil }) == values.count ? [] : values.map(\.key)
        }
        let known = Set(candidates(entries) + candidates(failures) + candidates(orders))
        let unused = known.subtracting(configured).map { (entries[$0]?.notAfterSeconds ?? .min, $0) }.sorted { $0 < $1 }
        let excess = unused.count + configured.count - GatewayLimits.managedNames
        return unused.prefix(max(excess, unused.count { $0.0 <= now.secondsSince1970 })).map(\.1)
    }
}

package struct ACMEAccount: Equatable, Sendable {
    package var url: String
    package var key: SealedSecret

    package init(url: String, key: SealedSecret) {
        self.url = url
        self.key = key
    }

    package static func sealingContext(_ directory: String) -> String { "account \(directory)" }
}

package struct ACMEOrderRecord: Equatable, Sendable {
    package var name: String
    package var directory: String
    package var url: String
    /// The private key of the certificate that is being ordered.
    package var key: SealedSecret
    /// The ACME challenge that all nodes must currently serve, if any.
    package var challenge: ACMEChallenge?
    package var options = ACMEOrderOptions()

    package init(name: String, directory: String, url: String, key: SealedSecret, challenge: ACMEChallenge? = nil) {
        self.name = name
        self.directory = directory
        self.url = url
        self.key = key
        self.challenge = challenge
    }
}

package struct IssuedACMECertificate: Equatable, Sendable {
    package var directory: String
    /// The certificate followed by its intermediates, in PEM format.
    package var chain: [UInt8]
    package var key: SealedSecret
    /// The time from which the lifetime counts, in seconds since the Unix epoch. For a backdated certificate, this is
    /// its arrival.
    package var notBeforeSeconds: Int64
    package var notAfterSeconds: Int64
    package var options = ACMEOrderOptions()
    /// The renewal time that follows from the CA's renewal information (RFC 9773), or from an operator's request.
    package var suggestedRenewalSeconds: Int64?

    package init(directory: String, chain: [UInt8], key: SealedSecret, notBeforeSeconds: Int64, notAfterSeconds: Int64)
    {
        self.directory = directory
        self.chain = chain
        self.key = key
        self.notBeforeSeconds = notBeforeSeconds
        self.notAfterSeconds = notAfterSeconds
    }

    /// The time at which to renew the certificate, in seconds since the Unix epoch. Unless the CA suggests another, this
    /// is when a third of the lifetime remains.
    package var renewalSeconds: Int64 {
        suggestedRenewalSeconds ?? notBeforeSeconds + max(0, notAfterSeconds - notBeforeSeconds) / 3 * 2
    }

    func isScheduledRenewalDue(at now: WallTime) -> Bool {
        suggestedRenewalSeconds.map { $0 <= now.secondsSince1970 } ?? false
    }

    /// Returns the context that binds a sealed private key to its certificate, so that it cannot be substituted for
    /// another certificate's key.
    package static func sealingContext(_ name: String) -> String { "certificate \(name)" }
}

package struct ACMEFailureRecord: Equatable, Sendable {
    /// The number of consecutive failures to obtain this certificate, which determines the backoff.
    package var count: UInt32
    package var reason: String
    package var help: String
    package var at: WallTime
    package var retryAt: WallTime
    /// The configuration revision at the time when the certificate order failed. A newer revision may have fixed the
    /// cause, so it shortens the backoff.
    package var revision: ConfigurationRevision

    package init(
        count: UInt32, reason: String, help: String, at: WallTime, retryAt: WallTime, revision: ConfigurationRevision
    ) {
        self.count = count
        self.reason = reason
        self.help = help
        self.at = at
        self.retryAt = retryAt
        self.revision = revision
    }
}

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
