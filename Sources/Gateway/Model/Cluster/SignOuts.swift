import Posix

/// The people whose OpenID Connect sessions an operator has ended.
///
/// Each sign-out has a higher serial number than all earlier ones, and a session records the highest that its node knew
/// when it began. So the order of the two does not depend on the clocks of different nodes.
package struct SignOuts: Equatable, Sendable {
    package enum Limit {
        package static let entries = 10_000
        /// Enough for the name of a provider, a slash and the value of a consumer claim.
        package static let subjectBytes = 64 + 1 + 256
    }

    /// The serial number of the latest sign-out of each `PROVIDER/NAME`, and of each `PROVIDER` as a whole.
    package var serials: [String: Int64] = [:]

    package init() {}

    package var latestSerial: Int64 { serials.values.max() ?? 0 }

    /// Whether a session has been ended that began when `serial` was the latest sign-out.
    package func hasEndedSession(of consumer: String, by provider: String, after serial: Int64) -> Bool {
        max(serials[consumer] ?? 0, serials[provider] ?? 0) > serial
    }
}

/// A command that ends the sessions of one person, or all sessions of a provider.
package struct SignOutChange: Equatable, Sendable {
    /// `PROVIDER/NAME` or `PROVIDER`.
    package var subject: String
    package var author: String
    package var at: WallTime

    package init(subject: String, author: String, at: WallTime) {
        self.subject = subject
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }

    package var provider: String { String(decoding: subject.utf8.prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self) }
}
