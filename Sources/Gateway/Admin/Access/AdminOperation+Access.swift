import Model

extension AdminOperation {
    package var requiredAccess: AdminAccessRequirement {
        switch self {
        case .getDashboard, .getLiveness, .getReadiness: .none
        case .getDocument, .getVersion, .getAccess: .anyRole
        case .listTokens, .createToken, .revokeToken: .role(.admin)
        case .getMetrics, .getNode, .getStatus, .getHealth, .getLive, .watch, .listEvents: .role(.read)
        case .listUpstreams, .getUpstream, .listBackends, .listMembers, .getLeader: .role(.read)
        case .getHistory, .listParts, .listRoutes: .roleOrPart(.read)
        case .listRequests: .roleOrPart(.read)
        case .listRegistrations: .roleOrUpstream(.read)
        case .putRegistration, .deleteRegistration: .roleOrUpstream(.register)
        case .setBackendMode, .selectBackend, .putRouteWeight, .purgeCache: .role(.operate)
        case .holdAddresses, .releaseAddresses: .role(.operate)
        case .drainMember, .undrainMember, .transferLeadership: .role(.operate)
        case .getAuthority, .listListeners, .listRateLimits: .role(.read)
        case .listJoinTokens, .createJoinToken, .revokeJoinToken, .rotateAuthority: .role(.admin)
        // The text of a gateway file and the headers in an explanation can contain credentials.
        case .getConfiguration, .getDifference, .explainRequest, .explainFiles: .roleOrPart(.configure)
        case .putConfiguration, .removePart, .rollBack: .roleOrPart(.configure)
        case .putFiles: .role(.configure)
        case .putBackend, .removeBackend: .role(.configure)
        case .upgradeNode, .addMember, .removeMember, .promoteMember, .getSnapshot: .role(.admin)
        case .listCertificates, .getEncryptionKey: .role(.read)
        case .listSecrets: .role(.configure)
        case .putSecret, .removeSecret, .putCertificate, .removeCertificate: .role(.admin)
        case .rotateEncryptionKey, .exportSnapshot: .role(.admin)
        case .listKeys, .getKey, .putKey, .deleteKey: .role(.admin)
        case .listConsumers, .putConsumer, .removeConsumer, .makeConsumerKey, .removeConsumerKey: .role(.admin)
        case .putConsumerPassword, .removeConsumerPassword, .importConsumers, .signOut: .role(.admin)
        }
    }
}
