import FoundationEssentials
import Glibc
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests input that the program must not trust. The TLS tests use `openssl s_client`.
    @Suite(SharedCluster()) struct TrustTests {
        @discardableResult
        private func shell(_ cluster: TestCluster, _ script: String) throws -> String {
            try cluster.run(["-c", "cd \(cluster.directory) && umask 077 && \(script)"], program: "/bin/sh").output
        }

        private static let newKey = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"

        /// Adds two listeners that trust the same client CA and whose names share a long prefix, and returns their
        /// ports.
        private func addListeners(_ cluster: TestCluster) throws -> (optional: UInt16, required: UInt16) {
            let (folder, ports) = (cluster.directory, [freePort(), freePort()])
            try shell(
                cluster,
                """
                openssl req -x509 \(Self.newKey) -days 2 -subj /CN=shop.test -keyout shop.key -out shop.crt
                printf '[ca]\\ndefault_ca=c\\n[c]\\ndatabase=issued\\nnew_certs_dir=.\\nrand_serial=yes\\n' > ca.cnf
                printf 'default_md=sha256\\npolicy=p\\n[p]\\n' >> ca.cnf
                """)
            let listeners = zip(["optional", "required"], ports).map { mode, port in
                """
                { name: "customers-of-the-shop-\(mode)", port: \(port), tls: {
                  certificates: [{ certificate: "\(folder)/shop.crt", key: "\(folder)/shop.key" }],
                  clientCertificates: { authority: "\(folder)/shop.crt", mode: "\(mode)" } } },
                """
            }
            let names = #"["web", "customers-of-the-shop-optional", "customers-of-the-shop-required"]"#
            let text = cluster.gatewayFile().replacing("listeners: [", with: "listeners: [\(listeners.joined())")
                .replacing("{ path:", with: "{ listeners: \(names), path:")
            try text.write(toFile: "\(folder)/trust.json5", atomically: false, encoding: .utf8)
            let (status, output) = try cluster.runWithRetries(["config", "apply", "--yes", "\(folder)/trust.json5"])
            try #require(status == 0, "\(output)")
            try #require(eventually { try? isServed(cluster, ports[0], "") ? true : nil } == true, "\(cluster.logs())")
            return (ports[0], ports[1])
        }

        /// Issues a client certificate, and returns the `s_client` options that present it.
        private func issueClientCertificate(_ cluster: TestCluster, _ subject: String, seconds: Int = 86_400) throws
            -> String
        {
            let output = try shell(
                cluster,
                """
                : > issued && openssl req \(Self.newKey) -subj '\(subject)' -keyout client.key -out client.csr &&
                openssl ca -batch -config ca.cnf -cert shop.crt -keyfile shop.key -preserveDN -in client.csr -out client.crt \
                  -enddate $(date -u -d '+\(seconds) seconds' +%y%m%d%H%M%SZ) && echo certified
                """)
            try #require(output.contains("certified\n"), "\(output)")
            return "-cert client.crt -key client.key"
        }

        private func sendRequest(_ cluster: TestCluster, _ port: UInt16, _ options: String) throws -> String {
            try shell(
                cluster,
                """
                printf 'GET / HTTP/1.1\\r\\nHost: shop.test\\r\\nConnection: close\\r\\n\\r\\n' | timeout 20 \
                  openssl s_client -connect \(cluster.virtualAddress.ip):\(port) -ign_eof \(options) 2>&1
                """)
        }

        private func isServed(_ cluster: TestCluster, _ port: UInt16, _ options: String) throws -> Bool {
            try sendRequest(cluster, port, options).contains("HTTP/1.1 200 OK")
        }

        /// Saves a TLS session in the file `session` and checks that it can be resumed. Retries, because the ticket
        /// keys change after a configuration change.
        private func establishSession(
            _ cluster: TestCluster, _ port: UInt16, version: String = "", _ options: () throws -> String = { "" }
        ) throws {
            let isResumed = eventually { () -> Bool? in
                guard let options = try? options(),
                    (try? isServed(cluster, port, "\(version) \(options) -sess_out session")) == true
                else { return nil }
                return (try? sendRequest(cluster, port, "\(version) -sess_in session"))?.contains("Reused, TLS") == true
                    ? true : nil
            }
            try #require(isResumed == true, "\(cluster.logs())")
        }

        @Test(arguments: ["-tls1_2", "-tls1_3"]) func sessionCannotResumeOnStricterListener(version: String) throws {
            let cluster = try SharedCluster.get()
            let ports = try addListeners(cluster)
            let certificate = try issueClientCertificate(cluster, "/CN=anna")
            try #require(eventually { try? isServed(cluster, ports.required, certificate) ? true : nil } == true)
            try establishSession(cluster, ports.optional, version: version)
            #expect(try !isServed(cluster, ports.required, "\(version) -sess_in session"))
        }

        @Test func sessionExpiresWithClientCertificate() throws {
            let cluster = try SharedCluster.get()
            let port = try addListeners(cluster).required
            try establishSession(cluster, port) { try issueClientCertificate(cluster, "/CN=anna", seconds: 2) }
            #expect(eventually(every: 200) { try? isServed(cluster, port, "-sess_in session") ? nil : true } == true)
        }

        @Test func longSubjectIsRefusedRatherThanTruncated() throws {
            let cluster = try SharedCluster.get()
            let port = try addListeners(cluster).required
            let unit = "/OU=" + String(repeating: "a", count: 60)
            let short = try issueClientCertificate(cluster, String(repeating: unit, count: 10))
            try #require(eventually { try? isServed(cluster, port, short) ? true : nil } == true)
            #expect(try !isServed(cluster, port, issueClientCertificate(cluster, String(repeating: unit, count: 20))))
        }

        @Test func caKeyIsNotWrittenToPreexistingFile() throws {
            let cluster = try SharedCluster.get()
            try shell(cluster, "mkdir secrets && : > watched && chmod 666 watched && ln watched secrets/ca.key.new")
            let (status, output) = try cluster.run([
                "certificates", "init", "--directory", "\(cluster.directory)/secrets",
            ])
            try #require(status == 0, "\(output)")
            #expect(try shell(cluster, "stat -c %s watched; stat -c %a secrets/ca.key") == "0\n600\n")
        }

        @Test func oneUpstreamCannotExhaustRegistrations() throws {
            let cluster = try TestCluster(nodes: 1)
            var client = try BlockingClient(cluster.nodes[0].admin)
            func register(_ number: Int, in upstream: String) throws -> BlockingClient.Response {
                try client.request(
                    "PUT", "/v1/upstreams/\(upstream)/registrations/r\(number)",
                    body: "{\"address\": \"127.9.\(number / 200).\(number % 200 + 1):9\", \"ttlSeconds\": 600}")
            }
            let refusal = (0..<1000).lazy.map { try? register($0, in: "random") }.first { $0?.status != 200 }
            #expect(refusal??.body.contains("kept for the other upstreams") == true, "\(refusal??.body ?? "")")
            for number in 0..<20 { #expect(try register(number, in: "weighted").status == 200) }
        }
    }
}
