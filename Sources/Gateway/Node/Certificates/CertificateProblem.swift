import Model
import Posix
import TLS

/// A problem with a certificate or key file that is reported to the operator.
struct CertificateProblem {
    static let subjectPrefix = "certificate"

    let problem: ClusterProblem
    /// True if the certificate or key files cannot be loaded, and false if the problem is a certificate's expiry.
    let isUnusable: Bool
    /// Whether this process still uses the contents that the certificate files had before they became unusable. A newly
    /// started process would not have them.
    let usesPreviousFiles: Bool

    var failsClients: Bool { problem.severity > .warning && !usesPreviousFiles }

    /// Creates the problem report for certificate or key files that cannot be loaded. `owner` names their user, such as
    /// a listener.
    init(
        _ owner: String, _ files: String, _ error: TLSError, _ severity: ClusterProblem.Severity, effect: String,
        usesPreviousFiles: Bool
    ) {
        problem = ClusterProblem(
            "\(Self.subjectPrefix) of \(owner): \(files)", severity, summary: "\(owner): cannot use \(files): \(error)",
            effect: effect, since: .now())
        isUnusable = true
        self.usesPreviousFiles = usesPreviousFiles
    }

    init(truncatedFile path: String) {
        self.init(
            "TLS", "all of \(path)", TLSError("it ends in the middle of a block; write it again"), .degraded,
            effect: "handshakes that need the missing certificates fail", usesPreviousFiles: false)
    }

    /// The certificate stays in use, because some backends ignore its usages.
    init(_ owner: String, fileWithoutClientUsage file: String) {
        problem = ClusterProblem(
            "\(Self.subjectPrefix) usage of \(owner): \(file)", .warning,
            summary: "\(owner): \(file) lacks the usage clientAuth; get one from a CA that issues client certificates",
            effect: "most backends refuse it, and their requests get 502", since: .now())
        isUnusable = false
        usesPreviousFiles = false
    }

    init(_ owner: String, outdatedList warning: String) {
        problem = ClusterProblem(
            "\(Self.subjectPrefix) revocations of \(owner)", .warning, summary: "\(owner): \(warning)",
            effect: "the old list still applies, so certificates that were revoked since are accepted", since: .now())
        isUnusable = false
        usesPreviousFiles = false
    }

    /// Creates the problem for a certificate in use that has expired or expires soon. Returns nil if the expiry is not
    /// near.
    init?(_ owner: String, _ expiry: CertificateExpiry, at now: Int, effect: String) {
        guard let warning = expiry.warning(at: now) else { return nil }
        problem = ClusterProblem(
            "\(Self.subjectPrefix) end of \(owner): \(expiry.file)", expiry.seconds <= now ? .outage : .warning,
            summary: "\(owner): \(warning)", effect: effect, since: .now())
        isUnusable = false
        usesPreviousFiles = false
    }

    /// If ACME fails to provide the successor, that is a problem of its own.
    init?(_ owner: String, replacedByACME expiry: CertificateExpiry, at now: Int) {
        guard expiry.warning(at: now) != nil else { return nil }
        problem = ClusterProblem(
            "\(Self.subjectPrefix) end of \(owner): \(expiry.file)", .warning,
            summary: "\(owner): \(expiry.file) is valid only until \(WallTime(secondsSince1970: expiry.seconds).day)",
            effect:
                "ACME takes over its names; remove it from certificates once `gwnode status` lists a successor for each",
            since: .now())
        isUnusable = false
        usesPreviousFiles = false
    }
}
