import Configuration
import Model
import Proxy

private let gatewayFile: String = """
    { listeners: [{ name: "web", port: 80 }, { name: "tcp", port: 5432, forwardTo: "app" },
        { name: "tls", port: 443, tls: { certificates: [{ certificate: "/c", key: "/k" }],
          clientCertificates: { authority: "/ca", mode: "optional" } } }],
      authProviders: [
        { name: "id", type: "jwt", issuer: "https://id.test", audiences: ["api"], groupsClaim: "groups",
          claimHeaders: { "X-Mail": "mail" } },
        { name: "sso", type: "forward", upstream: "app", path: "/auth", signIn: "/start?rd={url}", copyHeaders: ["X-User"] }],
      routeDefaults: { cors: { origins: ["https://a.test"] }, responseHeaders: { set: { "X-Path": "{path}" } } },
      routes: [
        { host: "a.test", path: "/api", upstream: "app", rewrite: "/v2", auth: ["key", "id", "sso"] },
        { host: "a.test", path: "/old", redirect: { to: "/api{rest}{query}" } },
        { host: "a.test", path: "/cert", upstream: "app", clientSubjects: ["OU=ops"] },
        { host: "a.test", path: "/split", match: { methods: ["POST"] }, splitCookie: "s",
          split: [{ upstream: "app" }, { upstream: "beta" }] }],
      upstreams: [{ name: "app", backends: ["10.0.0.1:80"] }, { name: "beta", backends: ["10.0.0.2:80"] }] }
    """

/// Fuzzes the files of `gwnode test`, and runs the cases of a valid one.
func fuzzRouteTests(_ input: [UInt8]) {
    guard let cases = try? RouteTestCase.read(input, file: "cases") else { return }
    check(!cases.isEmpty && cases.allSatisfy { !$0.expectations.isEmpty }, "a file of cases checks nothing")
    let gateway: GatewayConfiguration? = try? GatewayConfiguration.read(Array(gatewayFile.utf8), file: "gateway")
    guard let gateway else { return check(false, "the gateway file of the fuzzer is invalid") }
    let runner: RouteTestRunner = RouteTestRunner(gateway)
    for testCase in cases { _ = runner.run(testCase) }
}
