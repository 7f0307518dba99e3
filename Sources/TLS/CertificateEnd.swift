import Posix

/// When a certificate ends that is in force here, or believed.
package struct CertificateEnd: Hashable, Sendable {
    package var file: String
    /// Since 1970.
    package var seconds: Int

    /// So long before its end a certificate should have been renewed: authorities and their tools renew a month ahead.
    package static let noticeSeconds = 14 * 86_400

    package init(file: String, seconds: Int) {
        self.file = file
        self.seconds = seconds
    }

    /// Of authorities that stand in one file: while one of them is valid, the others may have been replaced by it.
    package init(file: String, ofLast authorities: [Certificate]) {
        self.init(file: file, seconds: authorities.map(\.expirySeconds).max() ?? 0)
    }

    /// What the operator has to know; nil while all is well.
    package func warning(at now: Int) -> String? {
        if seconds <= now { return "\(file) expired on \(WallTime(secondsSince1970: seconds).day): renew it" }
        return seconds - now <= Self.noticeSeconds
            ? "\(file) expires on \(WallTime(secondsSince1970: seconds).day): renew it" : nil
    }
}
