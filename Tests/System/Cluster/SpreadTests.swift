import FoundationEssentials
import Glibc
import Model
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests virtual addresses that are spread over the nodes.
    @Suite struct SpreadTests {
        @Test func eachNodeHoldsOneAddressAndSurvivorsTakeOver() throws {
            let cluster = try TestCluster()
            let addresses = try spread(over: cluster)
            try waitUntilBalanced(cluster, addresses, over: [1, 2, 3])

            let leader = try cluster.leader()
            let follower = (1...3).first { $0 != leader }!
            for victim in [follower, leader] {
                cluster.kill(victim)
                try waitUntilHeld(cluster, addresses, by: Set([1, 2, 3]).subtracting([victim]))
                try cluster.start(victim)
                try waitUntilBalanced(cluster, addresses, over: [1, 2, 3])
            }
        }

        @Test func drainedNodeHoldsNoAddressAndLeaderHoldsAllWithoutSpreading() throws {
            let cluster = try TestCluster()
            let addresses = try spread(over: cluster)
            try waitUntilBalanced(cluster, addresses, over: [1, 2, 3])

            let leader = try cluster.leader()
            let follower = (1...3).first { $0 != leader }!
            let drained = try cluster.runWithRetries(["node", "drain", "gw\(follower)"])
            #expect(drained.status == 0, "\(drained.output)")
            try waitUntilHeld(cluster, addresses, by: Set([1, 2, 3]).subtracting([follower]))

            try apply(cluster, "virtualAddresses: [\(list(addresses))]")
            let leaderHoldsAll = eventually { () -> Bool? in
                guard let status = cluster.status(), let leader = status.leader else { return nil }
                return status.virtualAddresses.allSatisfy { $0.holder == leader } ? true : nil
            }
            #expect(leaderHoldsAll == true, "the leader holds all\n\(cluster.logs())")
        }

        @Test func leadershipTransferWaitsForTheMoveOfAnAddress() throws {
            let backend = try PageBackend()
            defer { backend.stop() }
            let cluster = try TestCluster(timing: .wan, extraSettings: "moveTimeout: \"1m\",")
            let (leader, addresses) = (try cluster.leader(), threeAddresses(in: cluster))
            let services = addresses.map { SocketAddress(ip: $0, port: cluster.virtualAddress.port) }
            let file = cluster.gatewayFile()
                .replacing("\"\(cluster.virtualAddress.ip)\"", with: list(addresses))
                .replacing("routes: [", with: "routes: [{ path: '/page', upstream: 'pages' }, ")
                .replacing("upstreams: [", with: "upstreams: [{ name: 'pages', backends: ['\(backend.address)'] }, ")
            try cluster.applyAndWait(file)
            try waitUntilHeld(cluster, addresses, by: [leader])

            // A request in flight on each address keeps the move from finishing.
            backend.holdResponses(true)
            let clients = try services.map(PageClient.init)
            for client in clients { try client.send("/page") }
            try #require(eventually { backend.requests(for: "/page") == clients.count ? true : nil } == true)
            try cluster.applyAndWait(file.replacing("listeners:", with: "spreadVirtualAddresses: true, listeners:"))
            let isMoving = eventually { () -> Bool? in
                services.contains { (try? BlockingClient.get($0))?.fields["connection"] == "close" } ? true : nil
            }
            try #require(isMoving == true, "clients are told to reconnect\n\(cluster.logs())")
            let transfer = try cluster.spawn(["leader", "transfer"])
            try #require(eventually { cluster.log(of: leader).contains("transfer to another") ? true : nil } == true)

            backend.holdResponses(false)
            for client in clients { #expect(try client.receiveResponse().status == 200) }
            #expect(transfer.wait() == .exited(status: 0), "\(cluster.logs())")
            #expect(try cluster.leader() != leader)
        }

        @Test func nodeWithHungDiskServesChangesFromMemoryAndKeepsItsAddress() throws {
            let cluster = try TestCluster()
            let follower = try cluster.leader() % 3 + 1
            let (node, hang) = (cluster.nodes[follower - 1], "\(cluster.directory)/hang")
            cluster.kill(follower)
            try cluster.start(follower, through: ["/usr/bin/env", "LD_PRELOAD=\(try libraryThatHangs(while: hang))"])
            let addresses = try spread(over: cluster)
            try waitUntilBalanced(cluster, addresses, over: [1, 2, 3])

            try "".write(toFile: hang, atomically: false, encoding: .utf8)
            let admin = cluster.nodes[follower % 3].admin
            let file = try BlockingClient.get(admin, "/v1/config").body
            let changed = file.replacing("routes: [", with: "routes: [{ path: '/new', respond: { status: 403 } }, ")
            var client = try BlockingClient(admin)
            let applied = try client.request("PUT", "/v1/config", body: changed)
            try #require(applied.status == 200)
            try cluster.waitUntilAllWorkersRespond("/new") { $0.status == 403 }
            #expect(
                try becomesTrue {
                    try BlockingClient.get(node.admin, "/v1/status?stale").body.contains("are slow or hang")
                })
            #expect(try BlockingClient.get(node.admin, "/readyz").status == 200)
            try waitUntilBalanced(cluster, addresses, over: [1, 2, 3])
        }

        @Test func nodesKeepTheirAddressesWhileAllDisksHang() throws {
            let cluster = try TestCluster()
            let hang = "\(cluster.directory)/hang"
            let library = try libraryThatHangs(while: hang)
            for node in 1...3 { cluster.kill(node) }
            for node in 1...3 { try cluster.start(node, through: ["/usr/bin/env", "LD_PRELOAD=\(library)"]) }
            try cluster.waitUntilServing()
            let addresses = try spread(over: cluster)
            try waitUntilBalanced(cluster, addresses, over: [1, 2, 3])
            let admin = cluster.nodes[try cluster.leader() - 1].admin

            try "".write(toFile: hang, atomically: false, encoding: .utf8)
            var client = try BlockingClient(admin)
            #expect(try client.request("PUT", "/v1/keys/color", body: "red").status >= 500)
            #expect(
                try becomesTrue { try BlockingClient.get(admin, "/v1/status?stale").body.contains("are slow or hang") })
            #expect(try BlockingClient.get(cluster.virtualAddress, "/").status == 200)
        }

        /// Builds a library for LD_PRELOAD whose `fdatasync` blocks while the file at `path` exists.
        private func libraryThatHangs(while path: String) throws -> String {
            let source = """
                #include <sys/syscall.h>
                #include <unistd.h>
                int fdatasync(int file) {
                    while (access("\(path)", F_OK) == 0) usleep(10000);
                    return syscall(SYS_fdatasync, file);
                }
                """
            try source.write(toFile: "\(path).c", atomically: false, encoding: .utf8)
            let compiler = try ChildProcess(
                "/usr/bin/env", ["clang", "-shared", "-fPIC", "-o", "\(path).so", "\(path).c"])
            try #require(compiler.wait() == .exited(status: 0))
            return "\(path).so"
        }

        private func spread(over cluster: TestCluster) throws -> [IPAddress] {
            let addresses = threeAddresses(in: cluster)
            try apply(cluster, "virtualAddresses: [\(list(addresses))], spreadVirtualAddresses: true")
            return addresses
        }

        private func threeAddresses(in cluster: TestCluster) -> [IPAddress] {
            let first = cluster.virtualAddress.ip
            return (0..<3).map { IPAddress(high: first.high, low: first.low ^ (UInt64($0) << 1)) }
        }

        private func list(_ addresses: [IPAddress]) -> String {
            addresses.map { "\"\($0)\"" }.joined(separator: ", ")
        }

        private func apply(_ cluster: TestCluster, _ line: String) throws {
            let original = "virtualAddresses: [\"\(cluster.virtualAddress.ip)\"]"
            let text = cluster.gatewayFile(comment: line).replacing(original, with: line)
            let path = "\(cluster.directory)/spread.json5"
            try text.write(toFile: path, atomically: false, encoding: .utf8)
            let applied = try cluster.runWithRetries(["config", "apply", "--yes", path])
            try #require(applied.status == 0, "\(applied.output)")
        }

        /// Waits until each of `nodes` holds one address and serves it.
        private func waitUntilBalanced(_ cluster: TestCluster, _ addresses: [IPAddress], over nodes: Set<Int>) throws {
            let isBalanced = eventually(every: 50) { Set(holders(cluster).compactMap(\.self)) == nodes ? true : nil }
            try #require(isBalanced == true, "\(holders(cluster))\n\(cluster.logs())")
            try checkServed(cluster, addresses)
        }

        /// Waits until every address is held and served by one of `nodes`.
        private func waitUntilHeld(_ cluster: TestCluster, _ addresses: [IPAddress], by nodes: Set<Int>) throws {
            let isHeld = eventually { () -> Bool? in
                let found = holders(cluster)
                return found.count == addresses.count && found.allSatisfy { $0.map(nodes.contains) ?? false }
                    ? true : nil
            }
            try #require(isHeld == true, "\(holders(cluster))\n\(cluster.logs())")
            try checkServed(cluster, addresses)
        }

        private func holders(_ cluster: TestCluster) -> [Int?] {
            cluster.status()?.virtualAddresses.map(\.holder) ?? []
        }

        private func checkServed(_ cluster: TestCluster, _ addresses: [IPAddress]) throws {
            for address in addresses {
                let service = SocketAddress(ip: address, port: cluster.virtualAddress.port)
                let isServed = eventually { (try? BlockingClient.get(service))?.status == 200 ? true : nil }
                try #require(isServed == true, "\(service) is served\n\(cluster.logs())")
            }
        }
    }
}
