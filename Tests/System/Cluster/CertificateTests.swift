import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct CertificateTests {
        private func restart(_ cluster: TestCluster, _ id: Int, folder: String?) throws {
            cluster.kill(id)
            try cluster.writeNodeFile(id, certifiedBy: folder)
            try cluster.start(id)
        }

        private func waitForLog(_ cluster: TestCluster, _ id: Int, _ text: String) -> Bool {
            eventually { cluster.log(of: id).contains(text) ? true : nil } == true
        }

        /// Reads the key `color` from node `id` with a stale read, which does not involve the other nodes.
        private func localValue(_ cluster: TestCluster, _ id: Int) -> String? {
            let response = try? BlockingClient.get(cluster.nodes[id - 1].admin, "/v1/keys/color?stale")
            return response?.status == 200 ? response?.body : nil
        }

        @Test func onlyNodesWithTrustedCertificateCanJoin() throws {
            let cluster = try TestCluster()
            let secrets = cluster.directory + "/secrets"
            let rogue = cluster.directory + "/rogue"
            for folder in [secrets, rogue] {
                let (initStatus, output) = try cluster.run(["certificates", "init", "--directory", folder])
                try #require(initStatus == 0, "\(output)")
                let node = cluster.directory + "/gw1.json5"
                let (issueStatus, issueOutput) = try cluster.run(["certificates", "issue", node, "--directory", folder])
                try #require(issueStatus == 0, "\(issueOutput)")
            }
            for id in 1...3 { cluster.kill(id) }
            for id in 1...3 {
                try cluster.writeNodeFile(id, certifiedBy: "secrets")
                let (validateStatus, output) = try cluster.run(["validate", "\(cluster.directory)/gw\(id).json5"])
                #expect(validateStatus == 0, "\(output)")
                try cluster.start(id)
            }
            try cluster.waitUntilServing()
            try cluster.waitUntilCaughtUp()
            #expect(try cluster.runWithRetries(["keys", "put", "color", "red"]).status == 0)

            // Restart node 3 with a certificate from another CA, then with none, then with the right one.
            try restart(cluster, 3, folder: "rogue")
            #expect(waitForLog(cluster, 1, "its certificate is refused"))
            #expect(waitForLog(cluster, 3, "it refuses this node's certificate: unknown CA"))
            #expect(try cluster.runWithRetries(["keys", "put", "color", "green"]).status == 0)
            #expect(localValue(cluster, 3) != "green")
            try restart(cluster, 3, folder: nil)
            #expect(waitForLog(cluster, 3, "it does not speak TLS, which this node requires; see nodeCertificate"))
            #expect(localValue(cluster, 3) != "green")
            try restart(cluster, 3, folder: "secrets")
            #expect(eventually { localValue(cluster, 3) == "green" ? true : nil } == true, "\(cluster.logs())")
        }

        @Test func renewedCertificatesLoadWithoutRestart() throws {
            let cluster = try TestCluster()
            let secrets = cluster.directory + "/secrets"
            let issue = ["certificates", "issue", cluster.directory + "/gw1.json5", "--directory", secrets]
            #expect(try cluster.run(["certificates", "init", "--directory", secrets]).status == 0)
            #expect(try cluster.run(issue).status == 0)
            for id in 1...3 { try restart(cluster, id, folder: "secrets") }
            try cluster.waitUntilCaughtUp()

            let (reissueStatus, reissueOutput) = try cluster.run(issue)
            #expect(reissueStatus == 1 && reissueOutput.contains("exists; nothing was changed"), "\(reissueOutput)")
            let (reinitStatus, reinitOutput) = try cluster.run(["certificates", "init", "--directory", secrets])
            #expect(reinitStatus == 1 && reinitOutput.contains("ca.crt exists"), "\(reinitOutput)")
            let (renewStatus, output) = try cluster.run(issue + ["--renew"])
            #expect(renewStatus == 0, "\(output)")
            // A node restarts with its new certificate and connects to nodes that started before the renewal. Retry,
            // because they check for new files at most once a second.
            let isReloaded = eventually { () -> Bool? in
                try? restart(cluster, 2, folder: "secrets")
                try? cluster.waitUntilCaughtUp()
                return cluster.log(of: 1).contains("tls: loaded a new certificate") ? true : nil
            }
            #expect(isReloaded == true, "\(cluster.logs())")
        }

        @Test func validationReportsMissingCertificateFile() throws {
            let cluster = try TestCluster(nodes: 1)
            let node = cluster.directory + "/gw1.json5"
            try cluster.writeNodeFile(1, certifiedBy: "secrets")
            let (status, output) = try cluster.run(["validate", node])
            #expect(status == 1 && output.contains("secrets/ca.crt: No such file or directory"), "\(output)")
            cluster.kill(1)
            try cluster.start(1)
            #expect(cluster.waitForExit(of: 1) == .exited(status: 1))
            #expect(cluster.log(of: 1).contains("secrets/ca.crt"))
        }
    }
}
