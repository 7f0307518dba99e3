import Gateway
import Glibc
import Posix
import VirtualIP

/// Whether this process would serve all that the one serves whose place it is to take. Files may have become unusable since
/// that one read them; to be asked as long as it can still go on.
struct Readiness {
    /// Says which process has compared its certificates with their files before it started this one. The first released
    /// program does not.
    private static let variable = "GWNODE_CERTIFICATES_COMPARED_BY"

    static var environment: [String] { ["\(variable)=\(getpid())"] }

    private let isCompared: Bool

    /// To be made while the former process is still the parent.
    init() { isCompared = getenv(Self.variable).map { String(cString: $0) } == "\(getppid())" }

    /// What speaks against taking over; nil when nothing does.
    func obstacle(_ node: NodeConfiguration) -> String? {
        if let problem = node.certificateProblem { return problem }
        if case .exec(let hook) = node.virtualAddress, access(hook.command, X_OK) != 0 {
            return "virtualAddress.command: \(SystemError("run", hook.command))"
        }
        if isCompared { return nil }
        let served = LastKnownConfiguration(dataDirectory: node.dataDirectory).load()
        return served?.certificateFindings().problems.first.map {
            "\($0); fix it, or restart the node to run without it"
        }
    }
}
