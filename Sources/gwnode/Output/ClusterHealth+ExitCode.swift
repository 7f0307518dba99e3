import Admin

extension ClusterHealth {
    package var exitCode: ExitCode {
        switch condition {
        case .healthy: .success
        case .degraded: .failure
        case .noQuorum: .noQuorum
        }
    }
}
