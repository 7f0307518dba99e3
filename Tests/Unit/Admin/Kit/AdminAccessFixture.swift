import Admin
import HTTP
import Model
import Posix
import State
import Synchronization
import Testing

@testable import GatewayTestKit

/// The handler of a listener that admits only named tokens, on a fake node.
struct AdminAccessFixture {
    let node = FakeNode()

    /// Stores a token and returns its plaintext.
    func makeToken(_ name: String, _ grant: AdminGrant, expiresAt: WallTime? = nil) throws -> String {
        let secret = PlaintextAPIKey.random(prefix: NamedAdminToken.prefix)
        let token = NamedAdminToken(
            name: name, grant: grant, key: StoredAPIKey(secret, at: .now()), expiresAt: expiresAt)
        let change = AdminTokenChange(.create(token), author: "test", at: .now())
        if let level = grant.levelRequirement?.level {
            _ = node.storage.withLock { $0.state.apply(.raiseLevel(level, author: "test", at: .now())) }
        }
        try #require(node.storage.withLock { $0.state.apply(.changeAdminToken(change)) } == .applied)
        return secret.text
    }

    static func request(
        _ method: HTTPMethod, _ path: [String], query: [String: String] = [:], body: String = "", token: String?
    ) -> AdminRequest {
        AdminRequest(
            method: method, path: path, query: query,
            fields: .init(host: "127.0.0.1", authorization: token.map { "Bearer \($0)" }), body: Array(body.utf8),
            author: "10.0.0.5")
    }

    func send(
        _ method: HTTPMethod, _ path: [String], query: [String: String] = [:], body: String = "", token: String?
    ) throws -> (status: UInt16, text: String) {
        let result = Lock<AdminResponse?>(nil)
        let handler = AdminHandler(services: node, allowedHosts: []).requiringNamedTokens
        handler.handle(Self.request(method, path, query: query, body: body, token: token)) { response in
            result.withLock { $0 = response }
        }
        let response = try #require(result.withLock { $0 })
        return (response.status, String(decoding: response.body, as: UTF8.self))
    }
}
