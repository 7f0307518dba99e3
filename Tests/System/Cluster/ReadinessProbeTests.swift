import FoundationEssentials
import Glibc
import Nodes
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct ReadinessProbeTests {
        private func waitForProbe(of id: Int, in cluster: TestCluster, toSay text: String) throws {
            let admin: SocketAddress = cluster.nodes[id - 1].admin
            let found: Bool? = eventually { try? BlockingClient.get(admin, "/readyz").body.contains(text) ? true : nil }
            try #require(found == true, "gw\(id) says \(text)\n\(cluster.logs())")
        }

        @Test func failsWhileAnotherProgramHasThePort() throws {
            let cluster: TestCluster = try TestCluster(nodes: 1, backends: 1)
            cluster.kill(1, signal: SIGTERM)
            let squatter: FileDescriptor = try Socket.listen(on: cluster.nodes[0].proxy)
            try cluster.start(1)
            try waitForProbe(of: 1, in: cluster, toSay: "this node cannot listen on 1 port")
            _ = consume squatter
            try waitForProbe(of: 1, in: cluster, toSay: "ready\n")
            #expect(try BlockingClient.get(cluster.nodes[0].proxy).status == 200)
        }

        @Test func succeedsIfEveryNodeLacksOneOfItsPorts() throws {
            let cluster: TestCluster = try TestCluster(nodes: 2, backends: 1)
            let port: UInt16 = freePort()
            let squatter: FileDescriptor = try Socket.listen(on: #require(SocketAddress("127.0.0.1:\(port)")))
            let file: String = "\(cluster.directory)/next.json5"
            try cluster.gatewayFile().replacing("listeners: [", with: "listeners: [{ name: 'taken', port: \(port) }, ")
                .write(toFile: file, atomically: false, encoding: .utf8)
            try #require(try cluster.runWithRetries(["config", "apply", file, "--yes"]).status == 0)
            for id in 1...2 {
                try #require(eventually { cluster.log(of: id).contains("; retrying") ? true : nil } == true)
            }
            for id in 1...2 { try waitForProbe(of: id, in: cluster, toSay: "ready\n") }
            _ = consume squatter
        }

        @Test func failsWhileTheNodeStops() throws {
            let cluster: TestCluster = try TestCluster(nodes: 1, backends: 1)
            // The backend never responds, so the node keeps draining after it has closed its ports.
            let backend: FileDescriptor = try Socket.listen(on: #require(SocketAddress("127.0.0.1:0")))
            let address: SocketAddress = try #require(Socket.localAddress(of: backend.raw))
            try cluster.applyAndWait(
                cluster.gatewayFile().replacing("routes: [", with: "routes: [{ path: '/slow', upstream: 'slow' }, ")
                    .replacing(
                        "upstreams: [",
                        with: "upstreams: [{ name: 'slow', backends: ['\(address)'], health: { type: 'none' } }, ")
            )
            let client: BlockingClient = try BlockingClient(cluster.nodes[0].proxy)
            try client.sendRequest("GET", "/slow")
            var waiting: pollfd = pollfd(fd: backend.raw, events: Int16(POLLIN), revents: 0)
            try #require(poll(&waiting, 1, 10_000) == 1)
            cluster.nodes[0].process?.signal(SIGTERM)
            try waitForProbe(of: 1, in: cluster, toSay: "this node is stopping")
            _ = consume client
            _ = consume backend
        }
    }
}
