import Model

/// The rights that an admin API operation needs.
package enum AdminAccessRequirement: Equatable, Sendable {
    /// The operation reveals nothing about the cluster, and needs no credential.
    case none
    /// Every valid credential suffices.
    case anyRole
    /// The client needs the role, without a limit to parts or upstreams.
    case role(AdminRole)
    /// Like `role`, but a token for the upstream in the path suffices too.
    case roleOrUpstream(AdminRole)
    /// Like `role`, but a token for the part in the query parameter `part` suffices too. The operation must then read
    /// and change nothing outside that part.
    case roleOrPart(AdminRole)
}

extension AdminOperation {
    package var requiredAccess: AdminAccessRequirement {
        switch self {
        case .getDashboard, .getLiveness, .getReadiness: .none
        case .getDocument, .getVersion: .anyRole
        case .getMetrics, .getNode, .getStatus, .getHealth, .getLive, .watch, .listEvents: .role(.read)
        case .listUpstreams, .getUpstream, .listBackends, .listMembers, .getLeader: .role(.read)
        case .getHistory: .role(.read)
        case .listRegistrations: .roleOrUpstream(.read)
        case .putRegistration, .deleteRegistration: .roleOrUpstream(.register)
        case .setBackendMode, .putRouteWeight, .purgeCache: .role(.operate)
        case .drainMember, .undrainMember, .transferLeadership: .role(.operate)
        // The text of a gateway file and the headers in an explanation can contain credentials.
        case .getConfiguration, .getDifference, .explainRequest: .role(.configure)
        case .putConfiguration, .rollBack: .role(.configure)
        case .putBackend, .removeBackend: .role(.configure)
        case .upgradeNode, .addMember, .removeMember, .promoteMember, .getSnapshot: .role(.admin)
        case .listCertificates, .getEncryptionKey: .role(.read)
        case .listSecrets: .role(.configure)
        case .putSecret, .removeSecret, .putCertificate, .removeCertificate: .role(.admin)
        case .rotateEncryptionKey, .exportSnapshot: .role(.admin)
        case .listKeys, .getKey, .putKey, .deleteKey: .role(.admin)
        case .listConsumers, .putConsumer, .removeConsumer, .makeConsumerKey, .removeConsumerKey: .role(.admin)
        case .putConsumerPassword, .removeConsumerPassword, .signOut: .role(.admin)
        }
    }
}
