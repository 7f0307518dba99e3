import CLinux
import FoundationEssentials
import Glibc
import Nodes
import Ports
import Posix
import TLS
import Testing
import Waiting

extension ClusterTests {
    /// Tests TLS to backends, with `openssl s_server` as the backend.
    @Suite struct BackendTLSTests {
        /// An `openssl s_server` process. It responds to `GET /page` with the file `page`, which holds a complete HTTP
        /// response.
        private final class OpenSSLServer {
            let port: UInt16
            private let process: ChildProcess

            init(_ pair: TLSServerSettings.CertificateFiles, in directory: String) throws {
                let port = freePort()
                self.port = port
                let page = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok"
                try replaceFile("\(directory)/page", with: Array(page.utf8))
                let log = open("\(directory)/server-\(port).log", O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
                let output = FileDescriptor(owning: log)
                process = try ChildProcess(
                    "/bin/sh",
                    [
                        "-c",
                        "cd \(directory) && exec openssl s_server -accept 127.0.0.1:\(port) -cert \(pair.certificate) "
                            + "-key \(pair.key) -HTTP",
                    ], output: output.raw)
                let isListening = eventually { Self.accepts(port) ? true : nil }
                try #require(isListening == true, "openssl s_server listens")
            }

            deinit {
                process.signal(SIGKILL)
                _ = process.wait()
            }

            private static func accepts(_ port: UInt16) -> Bool {
                let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
                defer { close(descriptor) }
                return SocketAddress("127.0.0.1:\(port)")!.withSockaddr { connect(descriptor, $0, $1) } == 0
            }
        }

        /// A test CA that writes certificates and keys into the cluster's directory.
        private struct CertificateFixture {
            let directory: String
            let authority: CertificateAuthority

            init(_ directory: String, authority file: String = "ca.crt") throws {
                self.directory = directory
                authority = try CertificateAuthority.generate(name: "test authority", days: 10).authority
                try replaceFile("\(directory)/\(file)", with: authority.certificate.pem)
            }

            private func write(_ file: String, _ issued: (certificate: Certificate, key: PrivateKey)) throws
                -> CertificateFiles
            {
                let pair = CertificateFiles(certificate: "\(directory)/\(file).crt", key: "\(directory)/\(file).key")
                try replaceFile(pair.certificate, with: issued.certificate.pem)
                try replaceFile(pair.key, with: issued.key.pem)
                return pair
            }

            func issue(_ file: String, for host: String, days: Int = 10, start: Int = 0) throws -> CertificateFiles {
                let node = CertificateNodeName(cluster: "test", node: 1)
                return try write(
                    file, authority.issue(for: node, hosts: [host], days: days, startingInDays: start))
            }

            func selfSign(_ file: String, for name: String) throws -> CertificateFiles {
                let (selfSigned, key) = try CertificateAuthority.generate(name: name, days: 10)
                return try write(file, (selfSigned.certificate, key))
            }
        }

        private typealias CertificateFiles = TLSServerSettings.CertificateFiles

        private func gatewayFile(
            _ cluster: TestCluster, authority: String, ports: [UInt16], extraTLSSettings: String = ""
        ) -> String {
            let list = ports.map { "{ address: \"127.0.0.1:\($0)\" }" }.joined(separator: ", ")
            return """
                {
                  virtualAddresses: ["\(cluster.virtualAddress.ip)"],
                  listeners: [{ name: "web", port: \(cluster.virtualAddress.port) }],
                  routes: [{ path: "/", upstream: "app" }],
                  upstreams: [{ name: "app", backends: [\(list)],
                    tls: { authority: "\(authority)", serverName: "api.test"\(extraTLSSettings) },
                    timeouts: { connect: "10s" }, health: { type: "http", path: "/page", interval: "10s", timeout: "10s" } }],
                }
                """
        }

        /// Fetches `/page`, with retries, because workers learn of a backend's recovery slightly after the status shows
        /// it.
        private static func page(of cluster: TestCluster) -> String? {
            eventually {
                let response = try? BlockingClient.get(cluster.nodes[0].proxy, "/page")
                return response?.status == 200 ? response?.body : nil
            }
        }

        @Test func backendsWithInvalidCertificatesAreDownWithReason() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let certificates = try CertificateFixture(cluster.directory)
            let unknownCA = try CertificateFixture(cluster.directory, authority: "stranger.crt")
            let good = try OpenSSLServer(try certificates.issue("good", for: "api.test"), in: cluster.directory)
            let bad: [(OpenSSLServer, reason: String)] = [
                (
                    try OpenSSLServer(try certificates.issue("old", for: "api.test", days: -3), in: cluster.directory),
                    "its certificate expired on 20"
                ),
                (
                    try OpenSSLServer(
                        try certificates.issue("early", for: "api.test", start: 3), in: cluster.directory),
                    "its certificate is not valid before 20"
                ),
                (
                    try OpenSSLServer(try certificates.issue("other", for: "other.test"), in: cluster.directory),
                    "its certificate is not for api.test, but for other.test"
                ),
                (
                    try OpenSSLServer(try certificates.selfSign("own", for: "api.test"), in: cluster.directory),
                    "its certificate is self-signed, and not in tls.authority"
                ),
                (
                    try OpenSSLServer(try unknownCA.issue("strange", for: "api.test"), in: cluster.directory),
                    "its certificate is from an unknown CA"
                ),
            ]
            let plain = cluster.backends[0].address.port
            let expected = bad.map { ($0.0.port, $0.reason) } + [(plain, "it does not speak TLS")]
            let text = gatewayFile(
                cluster, authority: cluster.directory + "/ca.crt", ports: [good.port] + expected.map(\.0))
            let (applyStatus, message) = try cluster.apply(text: text)
            try #require(applyStatus == 0, "\(message)")
            for (port, reason) in expected {
                let shown = eventually { () -> Bool? in
                    let backend = cluster.status()?.backend("127.0.0.1:\(port)", in: "app")
                    return backend?.healthy == false && backend?.reason?.contains(reason) == true ? true : nil
                }
                #expect(shown == true, "\(reason)\n\((try? cluster.run(["status"]).output) ?? "")\n\(cluster.logs())")
            }
            let up = eventually { () -> Bool? in
                cluster.status()?.backend("127.0.0.1:\(good.port)", in: "app")?.reason == "status 200" ? true : nil
            }
            #expect(up == true, "\((try? cluster.run(["status"]).output) ?? "")")
            #expect(Self.page(of: cluster) == "ok", "\(cluster.logs())")
            let (status, shown) = try cluster.run(["status"])
            #expect(status == 1 && shown.contains("is down (its certificate expired on 20"), "\(shown)")
            withExtendedLifetime((good, bad)) {}
        }

        @Test func aRenewalWithoutClientAuthDoesNotReplaceTheClientCertificate() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let certificates = try CertificateFixture(cluster.directory)
            let client = try certificates.issue("client", for: "gw.test")
            let server = try OpenSSLServer(try certificates.issue("good", for: "api.test"), in: cluster.directory)
            let (status, message) = try cluster.apply(
                text: gatewayFile(
                    cluster, authority: "\(cluster.directory)/ca.crt", ports: [server.port],
                    extraTLSSettings: ", certificate: { certificate: '\(client.certificate)', key: '\(client.key)' }"))
            try #require(status == 0 && Self.page(of: cluster) == "ok", "\(message)")
            let renewal =
                "openssl req -x509 -key \(client.key) -subj /CN=gw.test -addext extendedKeyUsage=serverAuth "
                + "-out \(client.certificate).new && mv \(client.certificate).new \(client.certificate)"
            try #require(try ChildProcess("/bin/sh", ["-c", renewal]).wait() == .exited(status: 0))
            func reports(_ text: String) -> Bool {
                eventually {
                    (try? cluster.run(["status"]))?.output.replacing("\n  ", with: " ").contains(text) == true
                        ? true : nil
                } != nil
            }
            #expect(reports("the new certificate lacks the usage clientAuth"), "\(cluster.logs())")
            cluster.nodes[0].process?.signal(SIGHUP)
            #expect(reports("client.crt lacks the usage clientAuth"), "\(cluster.logs())")
            withExtendedLifetime(server) {}
        }

        @Test func reloadsTLSFilesAndReportsUnusableOnes() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let certificates = try CertificateFixture(cluster.directory)
            let server = try OpenSSLServer(try certificates.issue("good", for: "api.test"), in: cluster.directory)
            let other = try CertificateFixture(cluster.directory, authority: "ca2.crt")
            let absent = gatewayFile(cluster, authority: "\(cluster.directory)/absent.crt", ports: [server.port])
            let mismatched = gatewayFile(
                cluster, authority: "\(cluster.directory)/ca.crt", ports: [server.port],
                extraTLSSettings:
                    ", certificate: { certificate: \"\(cluster.directory)/good.crt\", key: \"\(try other.issue("x", for: "x").key)\" }"
            )
            for (text, message) in [(absent, "absent.crt"), (mismatched, "x.key: the key does not match")] {
                let (status, output) = try cluster.apply(text: text)
                #expect(status == 1 && output.contains(message) && output.contains("upstreams[0].tls: "), "\(output)")
            }
            // Trust the wrong CA first, then replace the file's contents with the right one.
            let trusted = "\(cluster.directory)/trusted.crt"
            try replaceFile(trusted, with: other.authority.certificate.pem)
            let (applyStatus, message) = try cluster.apply(
                text: gatewayFile(cluster, authority: trusted, ports: [server.port])
                    .replacing(
                        "interval: \"10s\", timeout: \"10s\"", with: "interval: \"2s\", timeout: \"2s\", rise: 1"))
            try #require(applyStatus == 0, "\(message)")
            func reason() -> String? { cluster.status()?.backend("127.0.0.1:\(server.port)", in: "app")?.reason }
            #expect(eventually { reason()?.contains("unknown CA") == true ? true : nil } == true)
            try replaceFile(trusted, with: certificates.authority.certificate.pem)
            #expect(eventually { reason() == "status 200" ? true : nil } == true, "\(cluster.logs())")
            #expect(Self.page(of: cluster) == "ok", "\(cluster.logs())")
            // If the file is deleted, the loaded CA stays in use and the node reports a problem.
            unlink(trusted)
            let problem = eventually { cluster.status()?.nodes[0].problems.first }
            #expect(problem?.contains("cannot use ") == true, "\(problem ?? cluster.logs())")
            #expect(problem?.contains("trusted.crt") == true)
            #expect((try? BlockingClient.get(cluster.nodes[0].proxy, "/page"))?.status == 200)
            withExtendedLifetime(server) {}
        }
    }
}
