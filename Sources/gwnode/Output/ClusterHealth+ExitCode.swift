import Admin
import Node

extension ClusterHealth {
    package var exitCode: ExitCode {
        switch condition {
        case .healthy: .success
        case .degraded: .failure
        case .noQuorum: .noQuorum
        }
    }
}
