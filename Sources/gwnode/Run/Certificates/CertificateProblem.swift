import Gateway
import Posix
import TLS

/// A problem with a certificate or key file that is reported to the operator.
struct CertificateProblem {
    static let subjects = "certificate"

    let problem: Problem
    /// Whether the files cannot be loaded, as opposed to a certificate that is expiring.
    let isUnusable: Bool
    /// Whether this process still uses the files' previous contents. A newly started process would not have them.
    let isBridged: Bool

    /// Creates the problem for files of `owner` that cannot be loaded.
    init(
        _ owner: String, _ files: String, _ failure: TLSError, _ severity: Problem.Severity, effect: String,
        isBridged: Bool
    ) {
        problem = Problem(
            "\(Self.subjects) of \(owner): \(files)", severity, what: "\(owner): cannot use \(files): \(failure)",
            effect: effect, since: .now())
        isUnusable = true
        self.isBridged = isBridged
    }

    /// Creates the problem for a certificate in use that has expired or expires soon. Returns nil if the expiry is not
    /// near.
    init?(_ owner: String, _ end: CertificateExpiry, at now: Int, effect: String) {
        guard let warning = end.warning(at: now) else { return nil }
        problem = Problem(
            "\(Self.subjects) end of \(owner): \(end.file)", end.seconds <= now ? .outage : .warning,
            what: "\(owner): \(warning)", effect: effect, since: .now())
        isUnusable = false
        isBridged = false
    }
}
