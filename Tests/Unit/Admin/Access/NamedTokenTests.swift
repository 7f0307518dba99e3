import Admin
import FoundationEssentials
import HTTP
import Model
import Posix
import State
import Synchronization
import TLS
import Testing

@testable import GatewayTestKit

@Suite struct NamedTokenTests {
    private let api = AdminAccessFixture()

    private func admit(
        _ request: AdminRequest, _ fullAccess: AdminAccessControl.FullAccess, at now: WallTime = .now()
    ) -> (status: UInt16, principal: AdminPrincipal?) {
        let access = AdminAccessControl(fullAccess: fullAccess, allowedHosts: [], services: api.node)
        do { return (200, try access.admit(request, at: now).principal) } catch { return (error.response.status, nil) }
    }

    private static func status(_ token: String?) -> AdminRequest {
        var request: AdminRequest = AdminAccessFixture.request(.get, ["v1", "status"], token: token)
        request.clientKind = .owner
        return request
    }

    @Test func tokenIsShownOnceAndNamesItsChanges() throws {
        let admin = try api.makeToken("anna", .role(.admin))
        let body = #"{"role": "configure"}"#
        let created = try api.send(.post, ["v1", "tokens", "ci"], body: body, token: admin)
        let token = try JSONDecoder().decode(NewTokenDocument.self, from: Data(created.text.utf8)).token
        #expect(try api.send(.post, ["v1", "tokens", "ci"], body: body, token: admin).status == 409)
        #expect(try api.send(.put, ["v1", "config"], body: "{ }", token: token).status == 200)
        let state = api.node.storage.withLock { $0.state }
        #expect(state.configuration?.author == "token ci from 10.0.0.5")
        #expect(state.encoded().firstRange(of: Array(token.suffix(20).utf8)) == nil)
        let list = try api.send(.get, ["v1", "tokens"], token: admin).text
        #expect(list.contains("\"ci\"") && !list.contains(token.suffix(20)))
        #expect(try api.send(.delete, ["v1", "tokens", "ci"], token: admin).status == 200)
        #expect(try api.send(.delete, ["v1", "tokens", "ci"], token: admin).status == 404)
        #expect(try api.send(.get, ["v1", "status"], token: token).status == 401)
    }

    @Test(arguments: [
        #"{"role": "root"}"#, #"{"role": "configure", "parts": []}"#, #"{"role": "read", "parts": ["a"]}"#,
        #"{"role": "register", "upstreams": [""]}"#, #"{"role": "configure", "upstreams": ["a"]}"#,
        #"{"role": "read", "ttlSeconds": 0}"#, #"{"role": "read", "ttlSeconds": 9000000000000000000}"#,
        #"{"role": "configure", "part": "shop"}"#, #"{"role": "preview", "upstreams": ["a"]}"#, "",
    ])
    func invalidRequestMakesNoToken(body: String) throws {
        let admin = try api.makeToken("anna", .role(.admin))
        #expect(try api.send(.post, ["v1", "tokens", "ci"], body: body, token: admin).status == 400)
    }

    @Test func tokenEndsAtItsExpiry() throws {
        let request = Self.status(
            try api.makeToken("ci", .role(.read), expiresAt: WallTime(millisecondsSince1970: 1000)))
        #expect(admit(request, .nobody, at: WallTime(millisecondsSince1970: 999)).status == 200)
        #expect(admit(request, .nobody, at: WallTime(millisecondsSince1970: 1000)).status == 401)
    }

    @Test func earlierCredentialsKeepAllRightsAndNamedTokensKeepTheirRole() throws {
        let shared = try #require(AdminToken("0123456789abcdef"))
        let named = try api.makeToken("ci", .role(.read))
        #expect(admit(Self.status(shared.text), .holders(of: shared)).principal?.grant == .role(.admin))
        #expect(admit(Self.status(nil), .owners).principal?.grant == .role(.admin))
        #expect(admit(Self.status(shared.text), .owners).principal?.grant == .role(.admin))
        #expect(admit(Self.status(shared.text), .nobody).status == 401)
        for fullAccess in [AdminAccessControl.FullAccess.owners, .holders(of: shared), .nobody] {
            #expect(admit(Self.status(named), fullAccess).principal?.grant == .role(.read))
            #expect(admit(Self.status(named + "x"), fullAccess).status == 401)
        }
    }

    @Test func certificateOfRemovedNodeIsRefused() {
        var request = Self.status(nil)
        request.clientKind = .unidentified
        request.certificate = .node(CertificateNodeName(cluster: "demo", node: 9))
        #expect(admit(request, .owners).status == 403)
        request.certificate = .node(CertificateNodeName(cluster: "demo", node: 2))
        #expect(admit(request, .owners).status == 200)
    }

    @Test func tokenForAnUpstreamLearnsNoOtherNames() throws {
        let token = try api.makeToken("web", .upstreams(["apq"]))
        let response = try api.send(.get, ["v1", "upstreams", "apq", "registrations"], token: token)
        #expect(response.status == 404 && !response.text.contains("app"))
    }

    @Test func commandsAndSnapshotsRoundTrip() throws {
        var state = ClusterState()
        let time = WallTime(millisecondsSince1970: 5)
        _ = state.apply(.raiseLevel(.third, author: "anna", at: time))
        let grants =
            AdminRole.allCases.filter { $0 != .preview }.map(AdminGrant.role) + [
                .parts(["a", "b"]), .upstreams(["c"]),
            ]
        let creations = grants.enumerated().map { index, grant in
            AdminTokenChange.Change.create(
                NamedAdminToken(
                    name: "t\(index)", grant: grant, key: StoredAPIKey(.random(), at: time),
                    expiresAt: index == 1 ? time : nil))
        }
        for change in creations + [.revoke(name: "t0")] {
            let command = ClusterStateCommand.changeAdminToken(AdminTokenChange(change, author: "anna", at: time))
            let bytes = command.encoded()
            #expect(try ClusterStateCommand(decoding: bytes) == command && command.requiredLevel == .third)
            for index in bytes.indices {
                #expect((try? ClusterStateCommand(decoding: Array(bytes[..<index]))) == nil)
                var damaged = bytes
                damaged[index] ^= 0xff
                #expect((try? ClusterStateCommand(decoding: damaged)) != command)
            }
            #expect(state.apply(command) == .applied)
            #expect(try ClusterState(decoding: state.encoded()) == state)
        }
    }

    @Test func onlyLongLivedTokensAreReportedBeforeTheyExpire() {
        func day(_ number: Int) -> WallTime { WallTime(secondsSince1970: number * 86_400) }
        var tokens = NamedAdminTokens()
        for (name, created, expiry) in [("due", 0, 103), ("short", 99, 101), ("later", 0, 108), ("over", 0, 99)] {
            tokens.entries[name] = NamedAdminToken(
                name: name, grant: .role(.read), key: StoredAPIKey(.random(), at: day(created)), expiresAt: day(expiry))
        }
        #expect(tokens.expiringSoon(at: day(100)).map(\.name) == ["due"])
    }

    @Test func revocationEndsTheEventStream() throws {
        let token = try api.makeToken("wall", .role(.read))
        let handler = AdminHandler(services: api.node, allowedHosts: []).requiringNamedTokens
        let server = try AdminServer(.tcp(HostPort(host: "127.0.0.1", port: 0)), handler: handler)
        defer { server.stop() }
        let client = try AdminClient(server.address)
        try client.send("GET /v1/stream HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer \(token)\r\n\r\n")
        #expect(try client.receive(through: "event: hello").contains("200 OK"))
        let revocation = AdminTokenChange(.revoke(name: "wall"), author: "anna", at: .now())
        _ = api.node.storage.withLock { $0.state.apply(.changeAdminToken(revocation)) }
        api.node.view.withLock { $0.status.cluster = "renamed" }
        server.notifySubscribers()
        #expect(try !client.receive(through: "renamed").contains("renamed"))
    }
}
