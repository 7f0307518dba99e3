import FoundationEssentials
import Glibc
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests TLS listeners with a real client, `openssl s_client`.
    @Suite struct ClientTLSTests {
        /// Starts a cluster that serves HTTPS, and returns it with the HTTPS port.
        private func makeCluster() throws -> (TestCluster, port: UInt16) {
            let cluster = try TestCluster()
            let ports = (0..<4).map { _ in freePort() }
            let secrets = cluster.directory
            let generated = try shell(
                cluster,
                """
                openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=shop.test \
                  -keyout \(secrets)/shop.key -out \(secrets)/shop.crt && chmod 600 \(secrets)/shop.key
                """)
            try #require(generated.status == 0, "\(generated.output)")
            let tls = "{ certificates: [{ certificate: \"\(secrets)/shop.crt\", key: \"\(secrets)/shop.key\" }] }"
            let text = cluster.gatewayFile().replacing(
                "listeners: [", with: "listeners: [{ name: \"secure\", port: \(ports[3]), tls: \(tls) }, ")
            let file = "\(cluster.directory)/secure.json5"
            try text.write(toFile: file, atomically: false, encoding: .utf8)
            let (applyStatus, output) = try cluster.runWithRetries(["config", "apply", "--yes", file])
            try #require(applyStatus == 0, "\(output)")
            for id in 1...3 {
                // The thread that logs the revision loads the certificate before it reports a quorum again.
                let isLoaded = eventually { () -> Bool? in
                    guard cluster.log(of: id).contains("revision 2 by") else { return nil }
                    return cluster.status(of: id)?.quorum == true ? true : nil
                }
                try #require(isLoaded == true, "\(cluster.logs())")
            }
            return (cluster, ports[3])
        }

        private func shell(_ cluster: TestCluster, _ script: String) throws -> (status: Int32, output: String) {
            try cluster.run(["-c", script], program: "/bin/sh")
        }

        /// Sends one request to the virtual address with `openssl s_client`, and returns the client's output.
        private func connect(_ cluster: TestCluster, port: UInt16, _ options: String) throws -> String {
            try shell(
                cluster,
                """
                printf 'GET /round-robin HTTP/1.1\\r\\nHost: shop.test\\r\\nConnection: close\\r\\n\\r\\n' | \
                  timeout 20 openssl s_client -connect \(cluster.virtualAddress.ip):\(port) -ign_eof \
                  -CAfile \(cluster.directory)/shop.crt -servername shop.test \(options) 2>&1
                """
            ).output
        }

        /// Without kernel fencing, a killed gateway's connections end with it.
        @Test func drillMeasuresHTTPSAndCountsOpenConnections() throws {
            let (cluster, _) = try makeCluster()
            let unknown = try cluster.runWithRetries(["drill", "--listener", "other"])
            #expect(unknown.output.contains("there is no listener other; use secure, "), "\(unknown.output)")
            let expected =
                /HTTPS, listener secure\n.*first answer.*\n  open connections: 0 of [12] survived, [12] closed/
            var output = ""
            // On a slow machine, the drill's requests can time out before the fault.
            for _ in 1...10 where !output.contains(expected) {
                output = try cluster.run(["drill", "--kind", "kill", "--count", "1", "--connections", "2"]).output
            }
            #expect(output.contains(expected), "\(output)")
        }

        @Test(arguments: ["-tls1_2", "-tls1_3"])
        func sessionIsResumedAtTheNextHolder(version: String) throws {
            let (cluster, port) = try makeCluster()
            let session = "\(cluster.directory)/session"
            let first = eventually { () -> String? in
                let output = try? connect(cluster, port: port, "\(version) -sess_out \(session)")
                return output?.contains("HTTP/1.1 200 OK") == true ? output : nil
            }
            #expect(first?.contains("Verify return code: 0 (ok)") == true, "\(first ?? cluster.logs())")
            // The nodes get the cluster's session ticket key shortly after the configuration.
            for id in 1...3 {
                let hasKey = eventually { cluster.log(of: id).contains("rotated the session ticket key") ? true : nil }
                #expect(hasKey == true, "\(cluster.logs())")
            }
            let isSaved = eventually { () -> Bool? in
                let output = try? connect(cluster, port: port, "\(version) -sess_out \(session)")
                return output?.contains("HTTP/1.1 200 OK") == true ? true : nil
            }
            try #require(isSaved == true, "\(cluster.logs())")
            let holder = try cluster.leader()
            cluster.kill(holder)
            try cluster.waitUntilServing()
            let resumed = eventually { () -> String? in
                let output = try? connect(cluster, port: port, "\(version) -sess_in \(session)")
                return output?.contains("HTTP/1.1 200 OK") == true ? output : nil
            }
            #expect(resumed?.contains("Reused, TLSv1") == true, "\(resumed ?? cluster.logs())")
        }

        @Test func unusableCertificateIsRefusedAndReported() throws {
            let (cluster, _) = try makeCluster()
            let before = try #require(cluster.status()?.revision)
            let file = "\(cluster.directory)/secure.json5"
            let text = try String(contentsOfFile: file, encoding: .utf8)
            let invalidEdits = [
                ("shop.key", "absent.key", "absent.key"), ("shop.crt", "shop.key", "not a PEM certificate"),
            ]
            for (good, bad, message) in invalidEdits {
                try text.replacing(good, with: bad).write(toFile: file, atomically: false, encoding: .utf8)
                for command in [["validate", file], ["config", "apply", file]] {
                    let (status, output) = try cluster.run(command)
                    #expect(status == 1 && output.contains(message), "\(command): \(output)")
                }
            }
            #expect(cluster.status()?.revision == before)
            // If a file is deleted later, the loaded certificate stays in use until the node restarts.
            unlink("\(cluster.directory)/shop.key")
            for (id, consequence) in [
                (1, "the previous one stays in use"), (2, "this node does not serve this listener"),
            ] {
                if id == 2 {
                    cluster.kill(2)
                    try cluster.start(2)
                }
                let message = eventually { cluster.status(of: 1)?.nodes.first { $0.id == id }?.problems.first }
                let file = "\(cluster.directory)/shop.crt"
                #expect(
                    message?.contains("listener secure: cannot use the certificate \(file)") == true,
                    "\(cluster.logs())")
                #expect(message?.contains("shop.key") == true)
                #expect(eventually { cluster.log(of: id).contains(consequence) ? true : nil } == true)
            }
            // Any node may respond, and each one receives the restarted node's report at a different time.
            let exitCode = eventually {
                (try? cluster.run(["status"])).flatMap { status, output in
                    output.contains("gw2: listener secure: cannot use the certificate") ? status : nil
                }
            }
            #expect(exitCode == 1, "\(cluster.logs())")
        }
    }
}
