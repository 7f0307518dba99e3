import Admin
import Configuration
import Glibc
import Model
import Posix
import VirtualIP

/// Checks that the new process of an upgrade can serve everything that the old process serves, since files may have
/// become unusable after the old process read them. The check must run while the old process can still continue.
enum UpgradePreflight {
    /// The variable with which the old process says that it raises the feature level by itself.
    private static let levelVariable: String = "GWNODE_LEVEL_RAISED_BY"

    /// Only 0.4.0 reads these, and takes an old process that lacks them for an older version.
    private static let variablesOfPreviousRelease: [String] = [
        "GWNODE_CERTIFICATES_COMPARED_BY", "GWNODE_TLS_CONNECTIONS_OFFERED_BY", "GWNODE_CUTOFFS_AWAITED_BY",
    ]

    /// The old process sets each variable to its pid, because later processes inherit them.
    static var environment: [String] { ([levelVariable] + variablesOfPreviousRelease).map { "\($0)=\(getpid())" } }

    static func raisesLevel(oldProcess: pid_t) -> Bool {
        getenv(levelVariable).map { String(cString: $0) } == "\(oldProcess)"
    }

    /// Returns the reason why this process must not take over in an in-place upgrade, such as an unusable certificate,
    /// or nil if it may.
    static func blocker(_ node: NodeConfiguration) -> String? {
        if let problem = node.certificateProblem { return problem }
        if case .exec(let hook) = node.virtualAddress, access(hook.command, X_OK) != 0 {
            return "virtualAddress.command: \(SystemError("run", hook.command))"
        }
        if case .unix(let path) = node.admin {
            do throws(AdminServerError) { try node.adminSocket.check(forExisting: path) } catch { return "\(error)" }
        }
        return nil
    }
}
