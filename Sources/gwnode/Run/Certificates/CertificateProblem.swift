import Gateway
import Posix
import TLS

/// What the operator has to know about the files of certificates and keys.
struct CertificateProblem {
    /// With which the subjects of all of them begin.
    static let subjects = "certificate"

    let problem: Problem
    /// Files can not be used as they are.
    let isUnusable: Bool
    /// This process goes on with what the files held before. One that began now could not.
    let isBridged: Bool

    /// Files of `owner` can not be used.
    init(
        _ owner: String, _ files: String, _ failure: TLSFailure, _ severity: Problem.Severity, effect: String,
        isBridged: Bool
    ) {
        problem = Problem(
            "\(Self.subjects) of \(owner): \(files)", severity, what: "\(owner): cannot use \(files): \(failure)",
            effect: effect, since: .now())
        isUnusable = true
        self.isBridged = isBridged
    }

    /// A certificate in force ends soon, or has.
    init?(_ owner: String, _ end: CertificateEnd, at now: Int, effect: String) {
        guard let warning = end.warning(at: now) else { return nil }
        problem = Problem(
            "\(Self.subjects) end of \(owner): \(end.file)", end.seconds <= now ? .outage : .warning,
            what: "\(owner): \(warning)", effect: effect, since: .now())
        isUnusable = false
        isBridged = false
    }
}
