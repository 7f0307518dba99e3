import Gateway

extension ClusterHealth {
    package var code: ExitCode {
        switch condition {
        case .healthy: .success
        case .degraded: .failure
        case .noQuorum: .noQuorum
        }
    }
}
