import CLinux
import FoundationEssentials
import Glibc
import Ports
import Posix
import Synchronization
import Testing
import Waiting

extension ClusterTests {
    /// Tests `gwnode proxy` as a first-time user would run it.
    @Suite struct ProxyTests {
        private final class ProxyFixture {
            let directory: String
            let listen: SocketAddress
            let backends: [SocketAddress]
            private var processes: [ChildProcess] = []

            init(backends count: Int) throws {
                var template = Array("/tmp/gwnode-test-XXXXXX".utf8CString)
                try #require(mkdtemp(&template) != nil)
                directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
                listen = freeAddress()
                backends = (0..<count).map { _ in freeAddress() }
            }

            deinit {
                for process in processes {
                    process.signal(SIGKILL)
                    _ = process.wait()
                }
                try? FileManager.default.removeItem(atPath: directory)
            }

            /// Starts `gwnode` with the fixture's directory as TMPDIR, and appends its output to a file there.
            func start(_ arguments: [String]) throws -> ChildProcess {
                let output = FileDescriptor(
                    owning: open("\(directory)/output", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600))
                let process = try ChildProcess(
                    TestCluster.binary, arguments, output: output.raw,
                    environment: ["TMPDIR=\(directory)"])
                processes.append(process)
                return process
            }

            func startBackend(_ index: Int) throws {
                _ = try start(["demo-backend", "--listen", "\(backends[index])", "--name", "b\(index)"])
                try #require(eventually { try? BlockingClient.get(backends[index]) } != nil)
            }

            var output: String { (try? String(contentsOfFile: "\(directory)/output", encoding: .utf8)) ?? "" }
            var files: [String] { (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? [] }
            var status: Int? { (try? BlockingClient.get(listen))?.status }
        }

        @Test func balancesRequestsAndRemovesTemporaryFiles() throws {
            let fixture = try ProxyFixture(backends: 2)
            for index in 0...1 { try fixture.startBackend(index) }
            let proxy = try fixture.start(
                [
                    "proxy", "--listen", "\(fixture.listen)", "--to", "\(fixture.backends[0])", "--to",
                    "\(fixture.backends[1])",
                ])
            try #require(eventually { fixture.status == 200 ? true : nil } != nil, "\(fixture.output)")
            let names = try (0..<4).compactMap { _ in try BlockingClient.get(fixture.listen).fields["x-backend"] }
            #expect(Set(names) == ["b0", "b1"])
            #expect(eventually { fixture.output.contains("Dashboard: http://") ? true : nil } == true)
            // Ctrl-C must not wait for a client that keeps its connection open, as browsers do.
            let client = try BlockingClient(fixture.listen)
            proxy.signal(SIGINT)
            #expect(proxy.wait() == .exited(status: 0), "\(fixture.output)")
            withExtendedLifetime(client) {}
            #expect(fixture.files == ["output"])
        }

        @Test func forwardsTCPAndCountsItsConnections() throws {
            let fixture = try ProxyFixture(backends: 1)
            try fixture.startBackend(0)
            let proxy = try fixture.start(
                ["proxy", "--tcp", "--listen", "\(fixture.listen)", "--to", "\(fixture.backends[0])"])
            let dashboard = eventually { fixture.output.split(separator: "\n").first { $0.hasPrefix("Dashboard: ") } }
            let line = try #require(dashboard, "\(fixture.output)")
            let admin = try #require(SocketAddress(String(line.split(separator: "/")[1])))
            func shows(_ text: String, at path: String) -> Bool {
                eventually { (try? BlockingClient.get(admin, path))?.body.contains(text) == true ? true : nil } != nil
            }
            var client = try BlockingClient(fixture.listen)
            #expect(try client.request("GET", "/").fields["x-backend"] == "b0")
            #expect(shows("gwnode_tcp_connections{listener=\"tcp\"} 1\n", at: "/metrics"))
            #expect(shows("\"connections\" : 1,", at: "/v1/status"))
            #expect(shows("forwards TCP", at: "/v1/explain?url=tcp://localhost:\(fixture.listen.port)"))
            proxy.signal(SIGINT)
            #expect(proxy.wait() == .exited(status: 0), "\(fixture.output)")
            withExtendedLifetime(client) {}
        }

        /// A blocking socket whose reads tell an orderly end from a reset.
        private final class Peer {
            private let socket: FileDescriptor

            init(owning raw: Int32) {
                socket = FileDescriptor(owning: raw)
                var timeout = timeval(tv_sec: 30, tv_usec: 0)
                setsockopt(raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
            }

            static func connect(to address: SocketAddress) -> Peer? {
                let peer = Peer(
                    owning: Glibc.socket(address.family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0))
                return address.withSockaddr { Glibc.connect(peer.socket.raw, $0, $1) } == 0 ? peer : nil
            }

            func send(_ text: String) { _ = Glibc.send(socket.raw, text, text.utf8.count, Int32(MSG_NOSIGNAL)) }
            func finish() { shutdown(socket.raw, Int32(SHUT_WR)) }

            /// Reads up to `suffix` and returns nil, or else returns the error of the end, which is 0 for a FIN.
            func read(until suffix: String? = nil) -> Int32? {
                var (text, byte): (String, UInt8) = ("", 0)
                while suffix.map({ text.hasSuffix($0) }) != true {
                    let count = retryingOnInterrupt { recv(socket.raw, &byte, 1, 0) }
                    guard count == 1 else { return count == 0 ? 0 : errno }
                    text.unicodeScalars.append(Unicode.Scalar(byte))
                }
                return nil
            }
        }

        enum Stream: CaseIterable { case tcp, upgrade, http10 }

        @Test(arguments: Stream.allCases, [true, false])
        func onlyACompleteStreamEndsWithFIN(_ stream: Stream, isKilled: Bool) throws {
            let fixture = try ProxyFixture(backends: 0)
            let acceptor = try Acceptor(backlog: 16)
            let accepted = Lock<[Int32]>([])
            defer { acceptor.stop() }
            try acceptor.serve { connection in
                // Health checks connect too, but send nothing.
                var byte: UInt8 = 0
                if recv(connection, &byte, 1, Int32(MSG_PEEK)) == 1 {
                    accepted.withLock { $0.append(connection) }
                } else {
                    close(connection)
                }
            }
            let arguments = ["proxy", "--listen", "\(fixture.listen)", "--to", "\(acceptor.address)"]
            let proxy = try fixture.start(arguments + (stream == .tcp ? ["--tcp"] : []))
            try #require(eventually { fixture.output.contains("Dashboard: ") ? true : nil } == true)
            let client = try #require(eventually { Peer.connect(to: fixture.listen) })
            let upgrade = "Connection: upgrade\r\nUpgrade: raw\r\n\r\n"
            client.send(stream == .upgrade ? "GET / HTTP/1.1\r\nHost: a\r\n\(upgrade)" : "GET / HTTP/1.0\r\n\r\n")
            let connection = eventually { accepted.withLock { $0.first } }
            let backend = Peer(owning: try #require(connection))
            try #require(backend.read(until: "\r\n\r\n") == nil)
            backend.send((stream == .upgrade ? "HTTP/1.1 101 OK\r\n\(upgrade)" : "HTTP/1.1 200 OK\r\n\r\n") + "half")
            try #require(client.read(until: "half") == nil)

            if isKilled { proxy.signal(SIGKILL) } else { backend.finish() }
            #expect(client.read() == (isKilled ? ECONNRESET : 0))
            client.finish()
            if stream != .http10 { #expect(backend.read() == (isKilled ? ECONNRESET : 0)) }
        }

        @Test func backendMayStartAfterProxy() throws {
            let fixture = try ProxyFixture(backends: 1)
            _ = try fixture.start(["proxy", "--listen", "\(fixture.listen)", "--to", "\(fixture.backends[0])"])
            let isReported = eventually {
                fixture.output.contains("\(fixture.backends[0]) is not reachable yet") ? true : nil
            }
            try #require(isReported == true, "\(fixture.output)")
            #expect((fixture.status ?? 0) >= 500)
            try fixture.startBackend(0)
            #expect(eventually { fixture.status == 200 ? true : nil } == true, "\(fixture.output)")
        }

        @Test func reportsPortInUse() throws {
            let fixture = try ProxyFixture(backends: 1)
            try fixture.startBackend(0)
            let proxy = try fixture.start(["proxy", "--listen", "\(fixture.backends[0])", "--to", "3000"])
            #expect(proxy.wait() == .exited(status: 1))
            #expect(fixture.output.contains("port \(fixture.backends[0].port) is already in use"), "\(fixture.output)")
            #expect(fixture.files == ["output"])
        }

        @Test func savedFilesWorkWithRunCommand() throws {
            let fixture = try ProxyFixture(backends: 1)
            try fixture.startBackend(0)
            let folder = "\(fixture.directory)/kept"
            let arguments = [
                "proxy", "--listen", "\(fixture.listen)", "--to", "\(fixture.backends[0])", "--directory", folder,
            ]
            let proxy = try fixture.start(arguments)
            try #require(eventually { fixture.status == 200 ? true : nil } != nil, "\(fixture.output)")
            proxy.signal(SIGTERM)
            #expect(proxy.wait() == .exited(status: 0))
            let secondRun = try fixture.start(arguments)
            #expect(secondRun.wait() == .exited(status: 1))
            #expect(fixture.output.contains("gwnode run --config \(folder)/node.json5"))
            _ = try fixture.start(["run", "--config", "\(folder)/node.json5"])
            #expect(eventually { fixture.status == 200 ? true : nil } == true, "\(fixture.output)")
        }
    }
}
