import FoundationEssentials
import Glibc
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct AdminAccessTests {
        private func succeed(_ cluster: TestCluster, _ arguments: [String]) throws -> String {
            var last = (status: Int32(-1), output: "")
            _ = eventually { () -> Bool? in
                last = (try? cluster.run(arguments)) ?? last
                return last.status == 0 ? true : nil
            }
            try #require(last.status == 0, "\(arguments): \(last.output)\n\(cluster.logs())")
            return last.output
        }

        private func issueCertificates(_ cluster: TestCluster) throws {
            for command in [["init"], ["issue", "\(cluster.directory)/gw1.json5"]] {
                _ = try succeed(cluster, ["certificates"] + command + ["--directory", "\(cluster.directory)/secrets"])
            }
        }

        private func certificateSetting(_ id: Int) -> String {
            """
            nodeCertificate: { authority: "secrets/ca.crt", certificate: "secrets/node-\(id).crt",
              key: "secrets/node-\(id).key" },
            """
        }

        @Test func tokensWorkRemotelyOnEveryNodeAlsoWithoutAQuorum() throws {
            let cluster = try TestCluster(nodes: 2, backends: 1)
            try issueCertificates(cluster)
            let remote = [freeAddress(), freeAddress()]
            for id in 1...2 { cluster.kill(id) }
            for id in 1...2 {
                try cluster.writeNodeFile(
                    id, peers: [1, 2],
                    extraSettings: certificateSetting(id) + "remoteAdmin: { address: \"\(remote[id - 1])\" },")
                try cluster.start(id)
            }
            let folder = "\(cluster.directory)/tokens"
            _ = try succeed(cluster, ["tokens", "create", "ops", "--role", "operate", "--directory", folder])
            _ = try succeed(cluster, ["tokens", "create", "old", "--role", "admin", "--directory", folder])
            func access(_ id: Int, _ token: String?) -> [String] {
                ["--admin", "\(remote[id - 1])", "--ca", "\(folder)/ops-ca.crt"]
                    + (token.map { ["--token-file", "\(folder)/\($0).token"] } ?? [])
            }
            for id in 1...2 {
                _ = try succeed(cluster, ["cache", "purge", "/from-\(id)"] + access(id, "ops"))
                let refused = try cluster.run(["consumers", "add", "acme"] + access(id, "ops"))
                #expect(refused.status == 1 && refused.output.contains("needs the role admin"), "\(refused.output)")
                #expect(try cluster.run(["status"] + access(id, nil)).output.contains("the token is missing"))
            }
            #expect(try cluster.run(["status", "--admin", "\(remote[0])"]).output.contains("needs TLS and a token"))
            _ = try succeed(cluster, ["tokens", "revoke", "old"] + access(1, "old"))
            for line in [
                "admin: DELETE /v1/tokens/old by token old from 127.0.0.1", "purged from the caches by token ops",
            ] {
                #expect(eventually { cluster.log(of: 1).contains(line) ? true : nil } == true, "\(cluster.logs())")
            }
            #expect(eventually { cluster.log(of: 2).contains("change: token old revoked by") ? true : nil } == true)
            #expect(
                try !cluster.logs().contains(String(contentsOfFile: "\(folder)/ops.token", encoding: .utf8).dropLast()))

            cluster.kill(1)
            cluster.kill(2)
            try cluster.start(2)
            _ = try succeed(cluster, ["events", "--stale"] + access(2, "ops"))
            #expect(try cluster.run(["events", "--stale"] + access(2, "old")).output.contains("was revoked"))
        }

        @Test func reloadPutsNewCredentialsIntoForceAndKeepsTheRemoteListener() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            try issueCertificates(cluster)
            let (remote, path) = (freeAddress(), "\(cluster.directory)/token")
            let own = ["--config", "\(cluster.directory)/gw1.json5"]
            let settings = certificateSetting(1) + "remoteAdmin: { address: \"\(remote)\" }, adminToken: \"token\","
            try replaceFile(path, with: Array("0123456789abcdef".utf8))
            cluster.kill(1)
            try cluster.writeNodeFile(1, peers: [1], extraSettings: settings)
            try cluster.start(1)
            _ = try succeed(
                cluster, ["tokens", "create", "wall", "--role", "read", "--directory", cluster.directory] + own)

            try replaceFile(path, with: Array("fedcba9876543210".utf8))
            try cluster.writeNodeFile(1, peers: [1], extraSettings: settings + "adminTls: true,")
            _ = try succeed(cluster, ["upgrade"] + own)
            _ = try succeed(cluster, ["keys", "put", "a", "b"] + own)
            let files = ["--ca", "\(cluster.directory)/wall-ca.crt", "--token-file", "\(cluster.directory)/wall.token"]
            _ = try succeed(cluster, ["events", "--admin", "\(remote)"] + files)
        }

        @Test func weightedUpstreamAsksForTheWeightOption() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let (status, output) = try cluster.runWithRetries(["backend", "add", "weighted", "127.0.0.1:2"])
            #expect(status == 1 && output.contains("--weight"), "\(output)")
        }
    }
}
