import Control
import FoundationEssentials
import HTTP
import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// Tests certificate issuance against scripted exchanges with an ACME server.
@Suite struct ACMEIssuanceTests {
    private typealias ScriptedExchange = (request: String, status: Int, fields: [HTTPClientRequest.Field], body: String)

    private static let directory = """
        {"newNonce":"https://ca.test/nonce","newAccount":"https://ca.test/account","newOrder":"https://ca.test/orders"}
        """
    private static let challenges = """
        [{"type":"dns-01","url":"https://ca.test/c0","token":"t0"},{"type":"tls-alpn-01","url":"https://ca.test/c2","token":"t2"},
        {"type":"http-01","url":"https://ca.test/c1","token":"t1"}]
        """

    private static func order(_ status: String, _ extraMembers: String = "") -> String {
        """
        {"status":"\(status)","authorizations":["https://ca.test/authz"],"finalize":"https://ca.test/final"\(extraMembers)}
        """
    }

    private static func problem(_ kind: String, _ detail: String = "no") -> String {
        #"{"type":"urn:ietf:params:acme:error:\#(kind)","detail":"\#(detail)"}"#
    }

    private static let orderCreation: [ScriptedExchange] = [
        ("GET /directory", 200, [], directory), ("HEAD /nonce", 200, [], ""),
        ("POST /account", 201, [("Location", "https://ca.test/acct/1")], #"{"status":"valid"}"#),
        ("POST /orders", 201, [("Location", "https://ca.test/order/1")], order("pending")),
    ]
    private static let finalization: [ScriptedExchange] = [
        ("POST /order/1", 200, [], order("ready")), ("POST /final", 200, [("Retry-After", "3")], order("processing")),
        ("POST /order/1", 200, [], order("valid", #","certificate":"https://ca.test/cert""#)),
        ("POST /cert", 200, [], "PEM"),
    ]

    private static func parameters(
        _ challenges: [ACMEChallenge.Kind] = [.http, .tls], external: ACMEIssuanceStateMachine.ExternalAccount? = nil
    ) throws -> ACMEIssuanceStateMachine.Parameters {
        ACMEIssuanceStateMachine.Parameters(
            identifiers: ["shop.test"], directory: try #require(HTTPURL("https://ca.test/directory")),
            email: "ops@shop.test",
            externalAccount: external, challenges: challenges, accountKey: try .generate(), key: try .generate())
    }

    /// Plays the ACME server's side of the script. Returns the steps, other than requests, that the issuance took.
    private func play(_ run: inout ACMEIssuanceStateMachine, _ script: [ScriptedExchange]) throws -> [String] {
        var (steps, now, nonceCount, currentNonce): ([String], Instant, Int, String?) = ([], .zero, 0, nil)
        var remaining = script[...]
        while true {
            switch run.step {
            case .send(let call):
                let request = "\(call.method.token) \(call.url.target)"
                guard let scripted = remaining.popFirst() else { return steps + ["asks \(request)"] }
                #expect(request == scripted.request, "after \(steps)")
                if call.method == .post {
                    let message = try JSONDecoder().decode([String: String].self, from: Data(call.body))
                    let header = try #require(message["protected"].flatMap { Base64.url.decode($0.utf8) })
                    let text = String(decoding: header, as: UTF8.self).replacing("\\/", with: "/")
                    #expect(
                        text.contains("\"nonce\":\"\(currentNonce ?? "none")\"") && text.contains("\"\(call.url)\""))
                    #expect(
                        text.contains(
                            call.url.target == "/account" ? "\"jwk\":{" : "\"kid\":\"https://ca.test/acct/"))
                    #expect(message["signature"].flatMap { Base64.url.decode($0.utf8) }?.count == 64)
                }
                nonceCount += 1
                currentNonce = call.method == .get ? nil : "n\(nonceCount)"
                let fields = scripted.fields + (currentNonce.map { [("Replay-Nonce", $0)] } ?? [])
                let response = HTTPClientResponse(
                    status: scripted.status, fields: fields, body: Array(scripted.body.utf8))
                run.receive(.success(response), at: now, WallTime(secondsSince1970: 0))
                continue
            case .storeAccount(let address): steps.append("account \(address.dropFirst(16))")
            case .storeOrder(let address): steps.append("order \(address.dropFirst(16))")
            case .reserveOrder: break
            case .publishChallenges(let challenges): steps += challenges.map { "show \($0.kind.rawValue) \($0.token)" }
            case .wait(let deadline):
                steps.append("wait \((deadline - now).seconds)")
                now = deadline
            case .issued(let chain): return steps + ["issued \(String(decoding: chain, as: UTF8.self))"]
            case .failed(let failure): return steps + ["failed: \(failure)"]
            }
            run.proceed(at: now)
        }
    }

    private func play(_ script: [ScriptedExchange], _ parameters: ACMEIssuanceStateMachine.Parameters) throws -> (
        steps: [String], run: ACMEIssuanceStateMachine
    ) {
        var run = ACMEIssuanceStateMachine(parameters, account: nil, order: nil, at: .zero)
        return (try play(&run, script), run)
    }

    @Test func validatesNameAndDownloadsCertificate() throws {
        let authorization: [ScriptedExchange] = [
            ("POST /authz", 200, [], #"{"status":"pending","challenges":\#(Self.challenges)}"#),
            ("POST /c1", 400, [], Self.problem("badNonce")), ("POST /c1", 200, [], "{}"),
            ("POST /authz", 200, [], #"{"status":"pending"}"#), ("POST /authz", 200, [], #"{"status":"valid"}"#),
        ]
        let (steps, _) = try play(Self.orderCreation + authorization + Self.finalization, try Self.parameters())
        #expect(
            steps == [
                "account acct/1", "order order/1", "show http-01 t1", "wait 1.0", "wait 1.0", "wait 3.0", "issued PEM",
            ])
    }

    @Test func anotherNodeResumesTheOrder() throws {
        var run = ACMEIssuanceStateMachine(
            try Self.parameters([.tls]), account: "https://ca.test/acct/1", order: "https://ca.test/order/1", at: .zero)
        let script: [ScriptedExchange] = [
            Self.orderCreation[0], Self.orderCreation[1], ("POST /order/1", 200, [], Self.order("pending")),
            ("POST /authz", 200, [], #"{"status":"pending","challenges":\#(Self.challenges)}"#),
            // The previous leader has already asked the server to validate this challenge.
            ("POST /c2", 400, [], Self.problem("malformed")), ("POST /authz", 200, [], #"{"status":"valid"}"#),
        ]
        #expect(
            try play(&run, script + Self.finalization) == ["show tls-alpn-01 t2", "wait 1.0", "wait 3.0", "issued PEM"])
    }

    @Test func reportsUnknownAccountAndReplacesExpiredOrder() throws {
        let known = ("https://ca.test/acct/0", "https://ca.test/order/0")
        var run = ACMEIssuanceStateMachine(try Self.parameters(), account: known.0, order: known.1, at: .zero)
        let forgotten: ScriptedExchange = ("POST /order/0", 400, [], Self.problem("accountDoesNotExist"))
        let steps = try play(
            &run,
            [Self.orderCreation[0], Self.orderCreation[1], forgotten])
        #expect(steps == ["failed: the ACME server rejected the account: no"])
        var other = ACMEIssuanceStateMachine(
            try Self.parameters(), account: "https://ca.test/acct/1", order: known.1, at: .zero)
        let expired: ScriptedExchange = ("POST /order/0", 200, [], Self.order("invalid"))
        #expect(
            try play(&other, [Self.orderCreation[0], Self.orderCreation[1], expired, Self.orderCreation[3]]) == [
                "order order/1", "asks POST /authz",
            ])
    }

    @Test func serverErrorsGiveActionableMessages() throws {
        let dns =
            #"{"status":"invalid","challenges":[{"type":"http-01","error":\#(Self.problem("dns", "no A record"))}]}"#
        let (steps, run) = try play(Self.orderCreation + [("POST /authz", 200, [], dns)], try Self.parameters())
        #expect(steps.last == "failed: the ACME server could not verify the name: no A record")
        guard case .failed(let failure) = run.step else { return }
        #expect(failure.endsOrder && failure.hint.hasPrefix("point the DNS records of the name only to this cluster"))

        let limited: ScriptedExchange = (
            "POST /orders", 429, [("Retry-After", "7200")], Self.problem("rateLimited", "too many")
        )
        let (_, other) = try play(Self.orderCreation.dropLast() + [limited], try Self.parameters())
        if case .failed(let limit) = other.step {
            #expect(limit.retryAfter == .seconds(7200) && !limit.endsOrder)
        } else {
            Issue.record("\(other.step)")
        }

        let strict = Self.directory.dropLast() + #","meta":{"externalAccountRequired":true}}"#
        let (refused, _) = try play([("GET /directory", 200, [], String(strict))], try Self.parameters())
        #expect(refused == ["failed: the ACME server requires an external account"])
        let account = ACMEIssuanceStateMachine.ExternalAccount(id: "k1", key: [1, 2, 3])
        let (bound, _) = try play([("GET /directory", 200, [], String(strict))], try Self.parameters(external: account))
        #expect(bound == ["asks HEAD /nonce"])
        let (html, _) = try play([("GET /directory", 200, [], "<html>")], try Self.parameters())
        #expect(
            html == ["failed: unexpected response from the ACME server: no ACME directory at https://ca.test/directory"]
        )
        let (none, _) = try play(
            Self.orderCreation + [("POST /authz", 200, [], #"{"status":"pending","challenges":[{"type":"dns-01"}]}"#)],
            try Self.parameters())
        #expect(none.last == "failed: the ACME server offers only dns-01")
    }

    @Test func timesOutIfOrderStaysProcessing() throws {
        var run = ACMEIssuanceStateMachine(
            try Self.parameters(), account: "https://ca.test/acct/1", order: "https://ca.test/order/1", at: .zero)
        let waits: [ScriptedExchange] = Array(
            repeating: ("POST /order/1", 200, [("Retry-After", "600")], Self.order("processing")), count: 20)
        let steps = try play(&run, [Self.orderCreation[0], Self.orderCreation[1]] + waits)
        #expect(steps.last == "failed: the ACME server did not finish in time" && steps.count == 11)
    }

    @Test func challengeRequestsTakePrecedenceOverRoutesAndRedirects() throws {
        let backend = try TestBackend(named: "one")
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes.append(Route(host: .exact("shop.test"), path: "/.well-known", upstream: "main"))
        let challenge = ACMEChallenge(kind: .http, token: "t1", keyAuthorization: "t1.print")
        let gateway = try TestGateway(configuration.withChallengeRoutes([challenge]), pki: nil)
        var settingsMap = ListenerSettingsMap()
        let listenAddress = SocketAddress("127.0.0.2:0")!
        settingsMap.set(ListenerSettings(redirectPort: 8443), at: listenAddress)
        gateway.pool.setSettings(settingsMap)
        let (_, redirecting) = try gateway.pool.addListener(listenAddress)
        for address in [gateway.address, redirecting] {
            let wire = try TestSocket(to: address)
            try wire.send("GET /.well-known/acme-challenge/t1 HTTP/1.1\r\nHost: shop.test\r\n\r\n")
            let response = try wire.readMessage()
            #expect(response.status == 200 && response.text == "t1.print")
            try wire.send("GET /.well-known/acme-challenge/t2 HTTP/1.1\r\nHost: shop.test\r\n\r\n")
            #expect(try wire.readMessage().status == (address == redirecting ? 308 : 200))
        }
        #expect(backend.requests.count == 1)
    }

    @Test func onlyARateLimitWithAnEndIsCuredByWaiting() {
        let problem = ACMEProblem(type: "urn:ietf:params:acme:error:rateLimited", status: 429)
        #expect(ACMEError.refused(problem, retryAfter: .seconds(60)).hint.hasPrefix("wait"))
        #expect(ACMEError.refused(problem, retryAfter: nil).hint.contains("unpauses"))
    }
}
