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

        /// Each step is repeated with a `configure` token, which shows that the file does make a node act.
        @Test func aPreviewTokenMakesNoNodeConnectReadOrDecrypt() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let backend = try PageBackend()
            defer { backend.stop() }
            let (file, secret) = ("\(cluster.directory)/gateway-next.json5", "\(cluster.directory)/secret")
            try replaceFile(secret, with: Array("caf\u{e9}".utf8))
            _ = try succeed(cluster, ["secrets", "set", "word", "--file", secret])
            for role in ["preview", "configure"] {
                _ = try succeed(cluster, ["tokens", "create", role, "--role", role, "--directory", cluster.directory])
            }
            func run(as role: String, _ arguments: String...) throws -> (status: Int32, output: String) {
                try cluster.run(arguments + ["--token-file", "\(cluster.directory)/\(role).token"])
            }
            func dryRuns(upstream: String, route: String = "") throws -> (preview: String, count: Int, real: String) {
                let text = cluster.gatewayFile()
                    .replacing("routes: [", with: "routes: [{ path: '/new', upstream: 'new', \(route) }, ")
                    .replacing("upstreams: [", with: "upstreams: [{ name: 'new', \(upstream) }, ")
                try replaceFile(file, with: Array(text.utf8))
                let preview = try run(as: "preview", "config", "apply", file, "--dry-run")
                #expect(preview.status == 0, "\(preview.output)")
                let count = backend.requests(for: "/page/plain")
                return (preview.output, count, try run(as: "configure", "config", "apply", file, "--dry-run").output)
            }
            let backends = "backends: ['\(backend.address)']"

            let probed = try dryRuns(upstream: backends + ", health: { type: 'http', path: '/page/plain' }")
            #expect(probed.preview.contains("does not try the backends of new"), "\(probed)")
            #expect(probed.count == 0 && backend.requests(for: "/page/plain") > 0, "\(probed)")
            #expect(try run(as: "preview", "config", "diff", file).output.contains("/page/plain"))
            #expect(try run(as: "preview", "explain", "--file", file, "http://a/new").status == 0)
            #expect(try run(as: "preview", "config", "show").status == 0)
            let refused = try run(as: "preview", "config", "apply", file, "--yes")
            #expect(refused.status == 1 && refused.output.contains("has only the role preview"), "\(refused.output)")

            let read = try dryRuns(upstream: backends + ", tls: { authority: '\(cluster.directory)/absent.pem' }")
            #expect(read.preview.contains("TLS files") && !read.preview.contains("absent.pem"), "\(read)")
            #expect(read.real.contains("absent.pem"), "\(read)")

            let opened = try dryRuns(upstream: backends, route: "requestHeaders: { set: { Word: '${secret:word}' } }")
            #expect(opened.preview.contains("the values of secrets"), "\(opened)")
            #expect(opened.real.contains("printable ASCII"), "\(opened)")
        }

        @Test func weightedUpstreamAsksForTheWeightOption() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let (status, output) = try cluster.runWithRetries(["backend", "add", "weighted", "127.0.0.1:2"])
            #expect(status == 1 && output.contains("--weight"), "\(output)")
        }
    }
}
