import Admin
import HTTP
import Model
import Posix
import State
import Synchronization
import Testing

@testable import GatewayTestKit

@Suite struct PreviewTokenTests {
    private let api = AdminAccessFixture()

    @Test(arguments: [
        ("validate=only", 200), ("validate=only&confirm=true", 200), ("validate=no&validate=only", 200),
        ("%76alidate=%6fnly", 200), ("", 403), ("validate", 403), ("validate=", 403), ("validate=ONLY", 403),
        ("Validate=only", 403), ("validate=only&validate=", 403), ("validate=only;confirm=true", 403),
        ("message=validate=only", 403), ("confirm=true", 403), ("dryRun=true", 403),
    ])
    func noSpellingOfTheQueryChangesAnything(query: String, status: UInt16) throws {
        let token = try api.makeToken("pulls", .role(.preview))
        let before = api.node.storage.withLock { $0.state }
        let parameters = try #require(AdminRequest.query(query))
        #expect(try api.send(.put, ["v1", "config"], query: parameters, body: "{ }", token: token).status == status)
        #expect(api.node.storage.withLock { $0.state } == before)
    }

    @Test(arguments: [AdminGrant.role(.preview), .previewedParts(["shop"]), .role(.configure), .parts(["shop"])])
    func onlyItsUploadsAreUntrusted(grant: AdminGrant) throws {
        let token = try api.makeToken("client", grant)
        _ = try api.send(
            .put, ["v1", "config"], query: ["validate": "only", "part": "shop"], body: "{}", token: token)
        let upload = try #require(api.node.storage.withLock { $0.lastUpload })
        #expect(upload.isUntrusted == (grant.role == .preview) && upload.needsGrant == (grant.parts != nil))
    }

    @Test func aTokenForAPartReachesNoOtherFile() throws {
        let token = try api.makeToken("shop", .previewedParts(["shop", "main"]))
        for query in ["validate=only", "validate=only&part=main", "validate=only&part=blog"] {
            for method in [HTTPMethod.get, .put] {
                let parameters = try #require(AdminRequest.query(query))
                #expect(try api.send(method, ["v1", "config"], query: parameters, token: token).status == 403)
            }
        }
    }

    @Test func aFullQueueRefusesOnlyPreviews() throws {
        api.node.refusesPreviews.withLock { $0 = true }
        for (role, status) in [(AdminRole.preview, UInt16(503)), (.configure, 200)] {
            let token = try api.makeToken(role.rawValue, .role(role))
            let response = try api.send(.put, ["v1", "config"], query: ["validate": "only"], body: "{}", token: token)
            #expect(response.status == status)
        }
    }

    @Test func aDryRunDoesNotWaitInTheQueueOfChanges() throws {
        let handler = AdminHandler(services: api.node, allowedHosts: []).requiringNamedTokens
        let (deployer, previewer) = (try api.makeToken("a", .role(.admin)), try api.makeToken("b", .role(.preview)))
        api.node.deferredCompletions.withLock { $0 = [] }
        defer { api.node.runDeferredCompletions() }
        for (query, token) in [(["part": "a", "validate": "only"], previewer), (["part": "b"], deployer)] {
            handler.handle(AdminAccessFixture.request(.put, ["v1", "config"], query: query, body: "{}", token: token)) {
                _ in
            }
        }
        #expect(api.node.storage.withLock { $0.lastUpload?.names } == ["b"])
    }

    @Test(arguments: [AdminRole.preview, .configure]) func itsConnectionsTakeNoReservedPlace(role: AdminRole) throws {
        let handler = AdminHandler(services: api.node, allowedHosts: []).requiringNamedTokens
        var reader = AdminRequestReader(author: "10.0.0.5", kind: .unidentified, checkAdmission: handler.checkAdmission)
        let token = try api.makeToken("client", .role(role))
        reader.append("PUT /v1/config?validate=only HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n".utf8)
        reader.append("Authorization: Bearer \(token)\r\n\r\n".utf8)
        _ = reader.next(HeaderFieldTable())
        #expect(reader.isInsideBody && reader.isAuthenticated == (role == .configure))
    }
}
