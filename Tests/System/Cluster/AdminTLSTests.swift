import FoundationEssentials
import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct AdminTLSTests {
        /// Starts one node whose admin API uses TLS and requires client certificates.
        private func makeCluster() throws -> TestCluster {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let node = cluster.directory + "/gw1.json5"
            for folder in ["secrets", "rogue"] {
                let directoryOption = ["--directory", "\(cluster.directory)/\(folder)"]
                for command in [["init"], ["issue", node], ["issue", node, "--operator", "anna"]] {
                    let (status, output) = try cluster.run(["certificates"] + command + directoryOption)
                    try #require(status == 0, "\(output)")
                }
            }
            cluster.kill(1)
            try cluster.writeNodeFile(
                1, peers: [1],
                extraSettings: """
                    adminTls: true,
                    nodeCertificate: { authority: "secrets/ca.crt", certificate: "secrets/node-1.crt",
                      key: "secrets/node-1.key" },
                    """)
            let (validateStatus, output) = try cluster.run(["validate", node])
            try #require(validateStatus == 0, "\(output)")
            try cluster.start(1)
            return cluster
        }

        private func clientOptions(_ cluster: TestCluster, _ folder: String, authority: String = "secrets") -> [String]
        {
            let basePath = "\(cluster.directory)/\(folder)/operator-anna"
            return [
                "--ca", "\(cluster.directory)/\(authority)/ca.crt", "--certificate", basePath + ".crt", "--key",
                basePath + ".key",
            ]
        }

        @Test func acceptsOnlyClientsWithTrustedCertificate() throws {
            let cluster = try makeCluster()
            let file = ["--config", cluster.directory + "/gw1.json5"]
            let acceptsNodeCertificate = eventually { try? cluster.run(["status"] + file).status == 0 ? true : nil }
            #expect(acceptsNodeCertificate == true, "the node's own certificate\n\(cluster.logs())")

            let anna = clientOptions(cluster, "secrets")
            let (putStatus, putOutput) = try cluster.run(["keys", "put", "color", "red"] + anna)
            #expect(putStatus == 0, "\(putOutput)")
            let next = cluster.directory + "/next.json5"
            try cluster.gatewayFile(comment: "anna's").write(toFile: next, atomically: false, encoding: .utf8)
            let (applyStatus, output) = try cluster.run(["config", "apply", next] + anna)
            #expect(applyStatus == 0, "\(output)")
            #expect(try cluster.run(["config", "history"] + anna).output.contains("operator anna at 127.0.0.1"))

            let (rogueStatus, rogueOutput) = try cluster.run(
                ["keys", "put", "color", "green"] + clientOptions(cluster, "rogue", authority: "secrets"))
            #expect(
                rogueStatus == 3 && rogueOutput.contains("it refuses this node's certificate: unknown CA"),
                "\(rogueOutput)")
            let (wrongCAStatus, wrongCAOutput) = try cluster.run(
                ["status"] + clientOptions(cluster, "rogue", authority: "rogue"))
            #expect(
                wrongCAStatus == 3 && wrongCAOutput.contains("its certificate is from an unknown CA"),
                "\(wrongCAOutput)")
            let (plainStatus, plainOutput) = try cluster.run(["keys", "put", "color", "green"])
            #expect(plainStatus == 1 && plainOutput.contains("this admin API needs TLS"), "\(plainOutput)")
            let logged = eventually {
                cluster.log(of: 1).contains("admin: refused a connection from 127.0.0.1: ") ? true : nil
            }
            #expect(logged == true, "\(cluster.logs())")
            #expect(try cluster.run(["keys", "get", "color"] + anna).output.contains("red"))
        }

        @Test func incompleteTLSSettingsAreRejected() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let node = cluster.directory + "/gw1.json5"
            try cluster.writeNodeFile(1, peers: [1], extraSettings: "adminTls: true,")
            let (status, output) = try cluster.run(["validate", node])
            #expect(status == 1 && output.contains("adminTls: needs a certificate"), "\(output)")
            let (usageStatus, usageOutput) = try cluster.run(["status", "--certificate", "anna.crt"])
            #expect(
                usageStatus != 0 && usageOutput.contains("--certificate and --key must be used together"),
                "\(usageOutput)")
        }
    }
}
