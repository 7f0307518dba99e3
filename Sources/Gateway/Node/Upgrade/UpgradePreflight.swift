import Admin
import Configuration
import Glibc
import Model
import Posix
import VirtualIP

/// Checks that the new process of an upgrade can serve everything that the old process serves, since files may have
/// become unusable after the old process read them. The check must run while the old process can still continue.
struct UpgradePreflight {
    /// The environment variable with which the old process of an upgrade says that it has already checked the
    /// certificate files. Its value is that process's pid. The first gwnode release does not set it.
    private static let variable = "GWNODE_CERTIFICATES_COMPARED_BY"

    /// The variable with which the old process, in the same way, asks for `UpgradeMessage.adoptsTLS`.
    private static let tlsVariable = "GWNODE_TLS_CONNECTIONS_OFFERED_BY"

    /// The variable with which the old process, in the same way, announces `UpgradeMessage.cutoffChannel`.
    private static let cutoffsVariable = "GWNODE_CUTOFFS_AWAITED_BY"

    /// The variable with which the old process, in the same way, says that it raises the feature level by itself.
    private static let levelVariable: String = "GWNODE_LEVEL_RAISED_BY"

    static var environment: [String] {
        [variable, tlsVariable, cutoffsVariable, levelVariable].map { "\($0)=\(getpid())" }
    }

    let raisesLevel: Bool = Self.isSetByParent(Self.levelVariable)

    let areTLSConnectionsOffered = Self.isSetByParent(Self.tlsVariable)

    /// The old process if it is of version 0.2.0, the only one that has `failover` upstreams and receives no cutoffs.
    let processWithoutCutoffs =
        Self.isSetByParent(Self.tlsVariable) && !Self.isSetByParent(Self.cutoffsVariable)
        ? ProcessHandle(pid: getppid()) : nil

    private let wereCertificatesChecked: Bool

    /// Determines whether the old process of an upgrade has already checked the certificate files. Must be called while
    /// that process is still this one's parent.
    init() { wereCertificatesChecked = Self.isSetByParent(Self.variable) }

    private static func isSetByParent(_ name: String) -> Bool {
        getenv(name).map { String(cString: $0) } == "\(getppid())"
    }

    /// Returns the reason why this process must not take over in an in-place upgrade, such as an unusable certificate,
    /// or nil if it may.
    func blocker(_ node: NodeConfiguration) -> String? {
        if let problem = node.certificateProblem { return problem }
        if case .exec(let hook) = node.virtualAddress, access(hook.command, X_OK) != 0 {
            return "virtualAddress.command: \(SystemError("run", hook.command))"
        }
        if case .unix(let path) = node.admin {
            do throws(AdminServerError) { try node.adminSocket.check(forExisting: path) } catch { return "\(error)" }
        }
        if wereCertificatesChecked { return nil }
        let served = LastKnownConfiguration(dataDirectory: node.dataDirectory).load().flatMap {
            try? GatewayConfiguration.load(Array($0.utf8), file: "the last known configuration", as: .stored).value
        }
        return served?.certificateDiagnostics().problems.first.map {
            "\($0); fix it, or restart the node to run without it"
        }
    }
}
