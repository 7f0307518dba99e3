import CLinux
import FoundationEssentials
import Glibc
import Model
import Posix
import TLS
import Testing
import Waiting

extension ClusterTests {
    /// Tests that unauthenticated clients and other local users cannot lock out nodes or operators.
    @Suite struct UnauthenticatedAccessTests {
        /// A set of 256 connections that send `initialBytes` and then stay silent.
        private final class StalledConnections {
            private var sockets: [Int32] = []

            init(at address: SocketAddress, sending initialBytes: [UInt8] = []) throws {
                for _ in 0..<256 {
                    let socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
                    sockets.append(socket)
                    let source = SocketAddress("127.0.0.9:0")!
                    try #require(source.withSockaddr { bind(socket, $0, $1) } == 0)
                    try #require(address.withSockaddr { connect(socket, $0, $1) } == 0)
                    _ = send(socket, initialBytes, initialBytes.count, Int32(MSG_NOSIGNAL))
                }
            }

            deinit { for socket in sockets { close(socket) } }
        }

        @Test func stalledHandshakesCauseNoElectionAndBlockNoPeer() throws {
            let cluster = try TestCluster(timing: .wan)
            let secrets = ["--directory", "\(cluster.directory)/secrets"]
            for command in [["init"], ["issue", "\(cluster.directory)/gw1.json5"]] {
                try #require(try cluster.run(["certificates"] + command + secrets).status == 0)
            }
            for id in 1...3 { cluster.kill(id) }
            for id in 1...3 {
                try cluster.writeNodeFile(id, certifiedBy: "secrets")
                try cluster.start(id)
            }
            try cluster.waitUntilCaughtUp()
            let (before, leader) = (try cluster.confirmedStatus(), try cluster.leader())
            let hello = try Self.clientHello()
            let stalled = try cluster.nodes.map { try StalledConnections(at: $0.raft, sending: hello) }

            cluster.kill(leader % 3 + 1)
            try cluster.start(leader % 3 + 1)
            try cluster.waitUntilCaughtUp()
            let after = try cluster.confirmedStatus()
            #expect(after.term == before.term && after.leader == leader, "\(cluster.logs())")
            withExtendedLifetime(stalled) {}
        }

        private static func clientHello() throws -> [UInt8] {
            let client = try TLSClientContext(PreSharedKey.random())
            let session = try InMemoryTLSConnection(connectingTo: "127.0.0.1", as: client)
            try session.startHandshake()
            var hello: [UInt8] = []
            session.takeOutput { hello += $0 }
            return hello
        }

        @Test func idleConnectionsDoNotLockOutOperator() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let (admin, token) = (cluster.nodes[0].admin, "\(cluster.directory)/token")
            try "a-token-that-is-long-enough".write(toFile: token, atomically: false, encoding: .utf8)
            chmod(token, 0o600)
            cluster.kill(1)
            try cluster.writeNodeFile(1, peers: [1], extraSettings: "adminToken: \"token\",")
            try cluster.start(1)
            func commandSucceeds() -> Bool { (try? cluster.run(["keys", "list", "--token-file", token]))?.status == 0 }
            try #require(eventually { commandSucceeds() ? true : nil } == true, "\(cluster.logs())")

            let stalled = try StalledConnections(at: admin)
            #expect(commandSucceeds(), "\(cluster.logs())")
            var untrusted = try BlockingClient(admin)
            let refused = try untrusted.request("PUT", "/v1/config", fields: ["Content-Length": "100000"])
            #expect(refused.status == 401, "before any of the body has come")
            withExtendedLifetime(stalled) {}
        }

        private static var canCreateNetworkNamespace: Bool {
            let arguments = ["--net", "ip", "link", "add", "near", "type", "veth", "peer", "name", "far"]
            return geteuid() == 0 && (try? ChildProcess("/usr/bin/unshare", arguments).wait()) == .exited(status: 0)
        }

        @Test(.enabled(if: canCreateNetworkNamespace, "needs root and a network namespace"))
        func squattedSocketNamesBlockNeitherGatewayNorGuard() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            cluster.kill(1)
            try FileManager.default.removeItem(atPath: "\(cluster.directory)/data")
            try cluster.writeNodeFile(1, peers: [1], virtualAddress: "{ provider: \"netlink\", interface: \"near\" }")
            try cluster.gatewayFile().replacing("\(cluster.virtualAddress.ip)", with: "10.77.0.100")
                .replacing("name: \"web\",", with: "name: \"web\", addresses: [\"10.77.0.100\"],")
                .write(toFile: "\(cluster.directory)/gateway.json5", atomically: false, encoding: .utf8)
            let untrusted = try ChildProcess(
                "/usr/bin/unshare", ["--net", "/usr/bin/python3", "-c", Self.squatterScript])
            defer {
                untrusted.signal(SIGKILL)
                _ = untrusted.wait()
            }
            let isSquatting = eventually { () -> Bool? in
                let names = (try? readFile("/proc/\(untrusted.pid)/net/unix", limit: 1 << 20)) ?? []
                return String(decoding: names, as: UTF8.self).contains("@gwnode-guard-near") ? true : nil
            }
            try #require(isSquatting == true)

            try cluster.start(1, through: ["/usr/bin/nsenter", "--net=/proc/\(untrusted.pid)/ns/net"])
            let isClaimed = eventually { cluster.log(of: 1).contains("claimed 10.77.0.100") ? true : nil }
            #expect(isClaimed == true && !cluster.log(of: 1).contains("without a guard"), "\(cluster.logs())")
            #expect(untrusted.poll() == nil)
            cluster.kill(1, signal: SIGTERM)
        }

        private static let squatterScript = """
            import os, signal, socket, subprocess
            links = "link add near type veth peer name far\\naddress add 10.77.0.1/24 dev near\\n"
            links += "".join(f"link set {name} up\\n" for name in ("lo", "near", "far"))
            subprocess.run(["ip", "-batch", "-"], input=links, text=True, check=True)
            os.setuid(65534)
            names = {name: socket.socket(socket.AF_UNIX) for name in ("gateway", "guard")}
            for name, taken in names.items():
                taken.bind(f"\\0gwnode-{name}-near"); taken.listen()
            signal.pause()
            """
    }
}
