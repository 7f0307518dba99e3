import Model
import Posix
import Testing

@testable import GatewayTestKit

/// The gateway and its backends must agree on the path and host of a request, however these are spelled.
@Suite struct RequestNormalizationTests {
    private static let host = "app.example"

    /// Sends a request to a gateway that has routes for a plain path, a path with a reserved character, and a host.
    private func sendRequest(_ target: String, host: String = host) throws -> (route: String, seen: TestSocket.Message)
    {
        let names = ["open", "admin", "user", "named"]
        let backends = try names.map { try TestBackend(named: $0) }
        var configuration = TestGateway.configuration([])
        configuration.upstreams = zip(names, backends).map { name, backend in
            Upstream(name: name, backends: [Backend(address: backend.address)], health: nil)
        }
        configuration.routes = [
            Route(path: "/", upstream: "open"), Route(path: "/admin", upstream: "admin"),
            Route(path: "/%40user", upstream: "user"),
            Route(host: .exact("named.example"), path: "/", upstream: "named"),
        ]
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        try client.send("GET \(target) HTTP/1.1\r\nHost: \(host)\r\n\r\n")
        let route = try client.readMessage().text
        let backend = try #require(zip(names, backends).first { $0.0 == route }?.1)
        return (route, try #require(backend.requests.first))
    }

    @Test(arguments: [
        ("/public//../admin", "open", "/public/admin"), ("/public/..//admin/x", "admin", "//admin/x"),
        ("//admin", "admin", "//admin"), ("/x/%2E%2e/%61dmin?a=//b", "admin", "/%61dmin?a=//b"),
        ("/admin%2Fx", "open", "/admin%2Fx"), ("/@user/1", "user", "/@user/1"), ("/%40user", "user", "/%40user"),
        ("/photos//%7Ea%2fb.jpg", "open", "/photos//%7Ea%2fb.jpg"),
    ])
    func routesPathsAsBackendsInterpretThem(target: String, route: String, forwarded: String) throws {
        let found = try sendRequest(target)
        #expect(found.route == route)
        #expect(found.seen.startLine == "GET \(forwarded) HTTP/1.1")
    }

    @Test(arguments: ["named.example", "NAMED.example.", "n%61med%2Eexample"])
    func hostsAreForwardedAsTheyWereRouted(host: String) throws {
        let found = try sendRequest("/admin", host: host)
        #expect(found.route == "named")
        #expect(found.seen["Host"]?.lowercased() == "named.example")
    }
}
