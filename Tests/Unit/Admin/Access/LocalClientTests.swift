import Admin
import Glibc
import HTTP
import Model
import Posix
import Testing
import VirtualIP
import Waiting

@testable import GatewayTestKit

/// Tests which clients on the node's own machine may use the admin API without a token.
@Suite struct LocalClientTests {
    private static let probes: Set<AdminOperation> = [.getDashboard, .getLiveness, .getReadiness]
    private static let nobody: UInt32 = 65534

    private let api: AdminAccessFixture = AdminAccessFixture()

    private func serve(on host: String = "127.0.0.1") throws -> AdminServer {
        try AdminServer(
            .tcp(HostPort(host: host, port: 0)), handler: AdminHandler(services: api.node, allowedHosts: []))
    }

    private func get(_ path: String, with client: AdminClient, token: String? = nil) throws -> String {
        let authorization: String = token.map { "Authorization: Bearer \($0)\r\n" } ?? ""
        try client.send("GET \(path) HTTP/1.1\r\nHost: localhost\r\n\(authorization)\r\n")
        return try client.receiveResponse()
    }

    @Test(arguments: [
        (AdminClientKind.owner, Set(AdminOperation.allCases)), (.otherUser, probes.union([.getMetrics])),
        (.gateway, probes), (.unidentified, probes),
    ])
    func kindOfClientDecidesWhatNeedsNoToken(kind: AdminClientKind, expected: Set<AdminOperation>) {
        let access: AdminAccessControl = AdminAccessControl(fullAccess: .owners, allowedHosts: [], services: api.node)
        let admitted: [AdminOperation] = AdminOperation.allCases.filter { operation in
            let path: [String] = operation.endpoint.template.split(separator: "/").map(String.init)
            var request: AdminRequest = AdminAccessFixture.request(operation.endpoint.method, path, token: nil)
            request.clientKind = kind
            return (try? access.admit(request, at: .now())) != nil
        }
        #expect(Set(admitted) == expected)
    }

    @Test(.enabled(if: geteuid() == 0, "needs root"))
    func otherUserGetsMetricsAndNeedsATokenForTheRest() throws {
        let server: AdminServer = try serve()
        defer { server.stop() }
        let client: AdminClient = try AdminClient(server.address, user: Self.nobody)
        #expect(try get("/metrics", with: client).hasPrefix("HTTP/1.1 200"))
        let refusal: String = try get("/v1/status", with: client)
        #expect(refusal.hasPrefix("HTTP/1.1 401") && refusal.contains("use sudo, or make a token"), "\(refusal)")
        let token: String = try api.makeToken("anna", .role(.read))
        #expect(try get("/v1/status", with: client, token: token).hasPrefix("HTTP/1.1 200"))
    }

    @Test(arguments: ["127.0.0.1", "0.0.0.0"])
    func relayedConnectionOfTheNodesUserHasNoRights(destination: String) throws {
        let server: AdminServer = try serve()
        defer { server.stop() }
        let address: SocketAddress = try #require(SocketAddress("\(destination):\(server.address.port)"))
        let refusal: String = try get("/v1/snapshot", with: AdminClient(address, as: .relayed))
        #expect(refusal.hasPrefix("HTTP/1.1 401") && refusal.contains("give its route auth"), "\(refusal)")
        #expect(try get("/v1/snapshot", with: AdminClient(address, as: .user)).hasPrefix("HTTP/1.1 200"))
    }

    /// The kernel lists such a socket as one of root, and a client can close before the node accepts.
    @Test func closedSocketBelongsToNobody() throws {
        let listener: FileDescriptor = try Socket.listen(on: #require(SocketAddress("127.0.0.1:0")))
        var client: AdminClient? = try AdminClient(#require(Socket.localAddress(of: listener.raw)))
        var waiting: pollfd = pollfd(fd: listener.raw, events: Int16(POLLIN), revents: 0)
        try #require(poll(&waiting, 1, 10_000) == 1)
        let accepted: Int32 = accept(listener.raw, nil, nil)
        defer { close(accepted) }
        client?.shutdownWrite()
        #expect(LocalTCPClient(of: accepted)?.user == geteuid())
        withExtendedLifetime(client) {}
        client = nil
        // A process that another test is starting has a copy of the socket until it executes its program.
        #expect(eventually { LocalTCPClient(of: accepted) == nil ? true : nil } == true)
    }
}
