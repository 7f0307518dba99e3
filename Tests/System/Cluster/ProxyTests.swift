import FoundationEssentials
import Glibc
import Ports
import Posix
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
