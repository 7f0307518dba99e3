import Admin
import HTTP
import Model
import Posix
import Synchronization
import Testing

@testable import GatewayTestKit

/// Sends every operation with every kind of token. The table is written apart from the product's, so that a new
/// operation fails here until somebody has decided who may use it.
@Suite struct AdminRoleTests {
    private enum Client: CaseIterable {
        case anonymous, read, register, operate, preview, configure, admin
        case ownUpstream, otherUpstream, ownPart, otherPart, ownPartPreview, otherPartPreview

        var grant: AdminGrant? {
            switch self {
            case .anonymous: nil
            case .read: .role(.read)
            case .register: .role(.register)
            case .operate: .role(.operate)
            case .preview: .role(.preview)
            case .configure: .role(.configure)
            case .admin: .role(.admin)
            case .ownUpstream: .upstreams(["api", "app"])
            case .otherUpstream: .upstreams(["ap", "shop"])
            case .ownPart: .parts(["blog", "shop"])
            case .otherPart: .parts(["app", "sho"])
            case .ownPartPreview: .previewedParts(["blog", "shop"])
            case .otherPartPreview: .previewedParts(["app", "sho"])
            }
        }
    }

    private static let configuring: Set<Client> = [.configure, .admin]
    private static let operating = configuring.union([.operate])
    private static let reading = operating.union([.read])
    private static let previewing: Set<Client> = [.preview, .ownPartPreview]

    /// Who else may call an operation with `validate=only`.
    private static let dryRuns: [AdminOperation: Set<Client>] = [
        .putConfiguration: previewing, .rollBack: previewing, .removePart: previewing, .putFiles: [.preview],
    ]

    private static let table: [(allowed: Set<Client>, operations: String)] = [
        (Set(Client.allCases), "getDashboard getLiveness getReadiness"),
        (Set(Client.allCases).subtracting([.anonymous]), "getDocument getVersion getAccess"),
        (reading, "getMetrics getNode getStatus getHealth getLive watch listEvents"),
        (reading.union([.ownPart]).union(previewing), "getHistory listParts listRoutes"),
        (reading.union([.ownPart]), "listRequests"),
        (reading, "listUpstreams getUpstream listBackends listMembers getLeader"),
        (reading, "getAuthority listListeners listRateLimits listQuotas"),
        ([.admin], "listJoinTokens createJoinToken revokeJoinToken rotateAuthority"),
        (reading.union([.register, .ownUpstream]), "listRegistrations"),
        (configuring.union([.register, .ownUpstream]), "putRegistration deleteRegistration"),
        (operating, "testNotifications"),
        (operating, "setBackendMode putRouteWeight purgeCache resetQuota drainMember undrainMember transferLeadership"),
        (operating, "selectBackend"),
        (operating, "holdAddresses releaseAddresses"),
        (configuring.union([.ownPart]), "putConfiguration rollBack removePart"),
        (configuring.union([.ownPart]).union(previewing), "getConfiguration getDifference explainRequest explainFiles"),
        (configuring, "putFiles"),
        (configuring, "putBackend removeBackend listSecrets"),
        (reading, "listCertificates getEncryptionKey"),
        ([.admin], "restoreCertificate"),
        ([.admin], "renewCertificate"),
        ([.admin], "putSecret removeSecret putCertificate removeCertificate rotateEncryptionKey exportSnapshot"),
        ([.admin], "upgradeNode addMember removeMember promoteMember demoteMember"),
        ([.admin], "getSnapshot listKeys getKey putKey deleteKey"),
        ([.admin], "signOut listConsumers putConsumer removeConsumer makeConsumerKey removeConsumerKey"),
        ([.admin], "importConsumers putConsumerPassword removeConsumerPassword listTokens createToken revokeToken"),
    ]

    @Test(arguments: AdminOperation.allCases, [false, true])
    func onlyTheListedTokensAreAdmitted(operation: AdminOperation, isDryRun: Bool) throws {
        let rows = Self.table.filter { $0.operations.split(separator: " ").contains(operation.rawValue[...]) }
        try #require(rows.count == 1, "list \(operation) once in the table of this test")
        let values = ["{upstream}": "app", "{part}": "shop", "{address}": "10.0.0.1:80"]
        let path = operation.endpoint.template.split(separator: "/").map {
            values[String($0)] ?? ($0.hasPrefix("{") ? "1" : String($0))
        }
        let allowed = rows[0].allowed.union(isDryRun ? Self.dryRuns[operation] ?? [] : [])
        let query = isDryRun ? ["part": "shop", "validate": "only"] : ["part": "shop"]
        for client in Client.allCases {
            let api = AdminAccessFixture()
            let token = try client.grant.map { try api.makeToken("client", $0) }
            let before = api.node.storage.withLock { $0.state }
            let status = try api.send(operation.endpoint.method, path, query: query, token: token).status
            if allowed.contains(client) {
                #expect(status != 401 && status != 403, "\(client)")
            } else {
                #expect(status == (client == .anonymous ? 401 : 403), "\(client)")
                #expect(api.node.storage.withLock { $0.state } == before)
            }
        }
    }
}
