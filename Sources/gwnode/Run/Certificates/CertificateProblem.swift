import Model
import Posix
import TLS

/// A problem with a certificate or key file that is reported to the operator.
struct CertificateProblem {
    static let subjectPrefix = "certificate"

    let problem: Problem
    /// Whether the files cannot be loaded, as opposed to a certificate that is expiring.
    let isUnusable: Bool
    /// Whether this process still uses the files' previous contents. A newly started process would not have them.
    let usesPreviousFiles: Bool

    /// Creates the problem for files of `owner` that cannot be loaded.
    init(
        _ owner: String, _ files: String, _ error: TLSError, _ severity: Problem.Severity, effect: String,
        usesPreviousFiles: Bool
    ) {
        problem = Problem(
            "\(Self.subjectPrefix) of \(owner): \(files)", severity, summary: "\(owner): cannot use \(files): \(error)",
            effect: effect, since: .now())
        isUnusable = true
        self.usesPreviousFiles = usesPreviousFiles
    }

    /// Creates the problem for a certificate in use that has expired or expires soon. Returns nil if the expiry is not
    /// near.
    init?(_ owner: String, _ expiry: CertificateExpiry, at now: Int, effect: String) {
        guard let warning = expiry.warning(at: now) else { return nil }
        problem = Problem(
            "\(Self.subjectPrefix) end of \(owner): \(expiry.file)", expiry.seconds <= now ? .outage : .warning,
            summary: "\(owner): \(warning)", effect: effect, since: .now())
        isUnusable = false
        usesPreviousFiles = false
    }
}
