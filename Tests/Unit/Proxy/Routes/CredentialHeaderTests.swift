import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Authentication removes the credential, but the cache and rate limits can still be keyed on its header.
@Suite struct CredentialHeaderTests {
    private let issuer = TestIssuer()

    private func gateway(_ backend: TestBackend, _ behavior: RouteBehavior, limits: [RateLimit] = []) throws
        -> TestGateway
    {
        var configuration = TestGateway.configuration([backend.address])
        let token = JWTSettings(keys: .inline(issuer.keys), algorithms: [.hs256])
        configuration.authProviders = [AuthProvider(name: "id", .jwt(token))]
        configuration.rateLimits = limits
        configuration.routes[0].behavior = behavior
        configuration.routes[0].behavior.auth = [.provider("id")]
        return try TestGateway(configuration)
    }

    @Test(arguments: [true, false]) func eachConsumerGetsItsOwnResponse(isInKey: Bool) throws {
        let vary = isInKey ? "" : "Vary: Authorization\r\n"
        let backend = try TestBackend(responding: { _ in
            "HTTP/1.1 200 OK\r\nCache-Control: public, max-age=60\r\n\(vary)Content-Length: 0\r\n\r\n"
        })
        var policy = CachePolicy()
        policy.key.headers = isInKey ? ["Authorization"] : []
        let gateway = try gateway(backend, RouteBehavior(cache: policy))
        let client = try gateway.connect()
        for name in ["anna", "bob", "anna", "bob"] {
            _ = try client.get(fields: "Authorization: Bearer \(issuer.token("\"sub\": \"\(name)\""))\r\n")
        }
        #expect(backend.requests.map { $0["X-Consumer-Name"] } == ["id/anna", "id/bob"])
    }

    @Test func caseOfAuthSchemeCannotEvadeRateLimit() throws {
        let backend = try TestBackend(named: "one")
        let limit = RateLimit(
            name: "token", rate: RateLimit.Rate(requests: 1, period: .seconds(3600)), by: .header("Authorization"))
        let gateway = try gateway(backend, RouteBehavior(rateLimits: ["token"]), limits: [limit])
        let token = issuer.token("\"sub\": \"anna\"")
        let statuses = try ["Bearer", "bearer"].map {
            try gateway.connect().get(fields: "Authorization: \($0) \(token)\r\n").status
        }
        #expect(statuses == [200, 429])
    }

    @Test func rejectsClaimWithSurroundingSpaces() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(backend, RouteBehavior())
        let response = try gateway.connect().get(
            fields: "Authorization: Bearer \(issuer.token("\"sub\": \"anna \""))\r\n")
        #expect(response.status == 401)
    }
}
