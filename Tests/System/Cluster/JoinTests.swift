import FoundationEssentials
import Glibc
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct JoinTests {
        private static let greeting = "This gateway has no routes yet.\n"

        private func found(_ cluster: JoinedCluster, _ options: [String] = []) throws -> String {
            let command = ["init", "--address", "\(cluster.virtualAddress)", "--timing", "cautious"]
            return try cluster.expectSuccess(command + options + cluster.machine("a", host: 1))
        }

        private func joining(_ cluster: JoinedCluster, _ name: String, host: Int, via: Int = 1, _ token: String)
            -> [String]
        {
            ["join", cluster.raft(via), token] + cluster.machine(name, host: host)
        }

        @Test func machinesJoinFailOverAndAreReplaced() throws {
            let cluster = try JoinedCluster()
            let token = try cluster.expectSuccess(["join-tokens", "generate"]).filter { !$0.isWhitespace }
            // This join starts before the cluster exists, and is killed at random moments until one run completes.
            let early = try cluster.spawn(joining(cluster, "b", host: 2, token), log: "early")
            #expect(!(try found(cluster, ["--token-file", try cluster.write(token, to: "token")])).contains(token))
            #expect(try found(cluster).contains("already a node"))
            try cluster.start("a")
            try cluster.waitUntilServing(Self.greeting)
            early.signal(SIGKILL)
            _ = early.wait()
            for _ in 0..<10 {
                let attempt = try cluster.spawn(joining(cluster, "b", host: 2, token), log: "early")
                usleep(.random(in: 0...80_000))
                attempt.signal(SIGKILL)
                _ = attempt.wait()
            }
            try cluster.expectSuccess(joining(cluster, "b", host: 2, token))
            try cluster.start("b")
            try cluster.waitFor(voters: ["a"], learners: ["b"], at: "b")

            let clash = try cluster.run(
                ["join", cluster.raft(1), token] + cluster.machine("c", host: 3).map { $0 == "c" ? "b" : $0 })
            #expect(!clash.succeeded && clash.output.contains("--replace b"), "\(clash.output)")
            try cluster.expectSuccess(joining(cluster, "c", host: 3, via: 2, token))
            try cluster.start("c")
            let status = try cluster.waitFor(voters: ["a", "b", "c"], at: "c")
            #expect(status.nodes.map(\.id) == [1, 2, 3])
            #expect(try cluster.ask("b", ["events"]).contains("(c) added by join token"))

            cluster.kill("a")
            try cluster.waitUntilServing(Self.greeting)
            let next = try JoinedCluster.token(in: cluster.ask("b", ["join-tokens", "create", "--uses", "1"]))
            let running = try cluster.run(joining(cluster, "d", host: 1, via: 2, next) + ["--replace", "b"])
            #expect(!running.succeeded && running.output.contains("b is running"), "\(running.output)")
            try cluster.expectSuccess(joining(cluster, "d", host: 4, via: 2, next) + ["--replace", "a"])
            try cluster.start("d")
            try cluster.waitFor(voters: ["b", "c", "d"], at: "d")
            try cluster.start("a")
            #expect(cluster.exit(of: "a") == .exited(status: 4), "\(cluster.logs)")
            let removed = try cluster.run(joining(cluster, "a", host: 1, via: 2, next))
            #expect(!removed.succeeded && removed.output.contains("a was removed"), "\(removed.output)")

            let authority = cluster.text(of: "b/data/tls/ca.crt")
            try cluster.ask("b", ["members", "secure", "--rotate"])
            let isReplaced = becomesTrue(every: 20) {
                ["b", "c", "d"].allSatisfy { !cluster.text(of: "\($0)/data/tls/ca.crt").contains(authority) }
            }
            #expect(isReplaced, "\(cluster.logs)")
            for name in ["b", "c", "d"] { cluster.kill(name) }
            for name in ["b", "c", "d"] { try cluster.start(name) }
            try cluster.waitFor(voters: ["b", "c", "d"], at: "c")
            for name in ["a", "b", "c", "d"] { #expect(!cluster.text(of: "\(name).log").contains("gwjoin_")) }
        }

        private func join(_ cluster: JoinedCluster, _ name: String, host: Int) throws {
            let token = try JoinedCluster.token(in: cluster.ask("a", ["join-tokens", "create"]))
            try cluster.expectSuccess(joining(cluster, name, host: host, token))
            try cluster.start(name)
        }

        private func threeVoters() throws -> JoinedCluster {
            let cluster = try JoinedCluster()
            _ = try found(cluster)
            try cluster.start("a")
            try join(cluster, "b", host: 2)
            try join(cluster, "c", host: 3)
            try cluster.waitFor(voters: ["a", "b", "c"], at: "c")
            return cluster
        }

        @Test func nodeOfAnotherClusterJoinsOnlyWithRejoinAndKeepsItsData() throws {
            let cluster = try JoinedCluster()
            let token = try JoinedCluster.token(in: found(cluster))
            try cluster.start("a")
            try cluster.waitUntilServing(Self.greeting)
            try cluster.expectSuccess(
                ["init", "--address", "\(cluster.virtualAddress)"] + cluster.machine("b", host: 2))
            let (identity, command) = (cluster.text(of: "b/data/identity"), joining(cluster, "b", host: 2, token))
            let refused = try cluster.run(command)
            #expect(!refused.succeeded && refused.output.contains("--rejoin"), "\(refused.output)")
            try cluster.expectSuccess(command + ["--rejoin"])
            try cluster.start("b")
            try cluster.waitFor(voters: ["a"], learners: ["b"], at: "b")
            #expect(try cluster.expectSuccess(command + ["--rejoin"]).contains("already a node"))
            let kept = try FileManager.default.contentsOfDirectory(atPath: "\(cluster.directory)/b/data/previous")
            #expect(kept.map { cluster.text(of: "b/data/previous/\($0)/identity") } == [identity])
            cluster.kill("b")
            let another = try JoinedCluster.token(in: cluster.ask("a", ["join-tokens", "create"]))
            let stopped = joining(cluster, "b", host: 2, another)
            #expect(try cluster.run(stopped.dropLast() + ["192.0.2.1", "--rejoin"]).output.contains("cannot listen"))
            #expect(try cluster.expectSuccess(stopped + ["--rejoin"]).contains("has joined"))
        }

        @Test func demotedLeaderHandsOverAndStaysALearner() throws {
            let cluster = try threeVoters()
            try cluster.ask("a", ["leader", "transfer", "--to", "c"])
            #expect(try cluster.ask("a", ["members", "demote", "c"]).contains("c does not vote"))
            try cluster.waitFor(voters: ["a", "b"], learners: ["c"], at: "c")
            try cluster.ask("a", ["members", "demote", "b"])
            for name in ["b", "c"] { cluster.kill(name) }
            try cluster.ask("a", ["keys", "put", "color", "red"])
        }

        @Test func nodeThatMissedAJoinFollowsTheNewMember() throws {
            let cluster = try threeVoters()
            cluster.kill("c")
            try join(cluster, "d", host: 4)
            try cluster.ask("a", ["leader", "transfer", "--to", "d"])
            try cluster.remove("a", via: "d")
            try cluster.start("c")
            try cluster.waitFor(voters: ["b", "c", "d"], at: "c")
            #expect(becomesTrue(every: 20) { !cluster.text(of: "c/data/tls/peers").contains("\n1 ") })
            cluster.kill("b")
            try cluster.ask("c", ["keys", "put", "color", "red"])
        }

        @Test func restartedNodeKnowsItsPeersAtOnce() throws {
            let cluster = try threeVoters()
            let before = cluster.text(of: "c.log").count
            for _ in 1...5 {
                cluster.kill("c")
                try cluster.start("c")
                try cluster.waitFor(voters: ["a", "b", "c"], at: "c")
            }
            #expect(!cluster.text(of: "c.log").dropFirst(before).contains("not among the peers"))
        }

        @Test func removalThatWouldEndTheQuorumIsRefusedOrQueued() throws {
            let cluster = try threeVoters()
            cluster.kill("c")
            try #require(
                becomesTrue(every: 20) {
                    (try? cluster.ask("a", ["members", "list"]))?.contains("unreachable") == true
                })
            let isRefused = try becomesTrue(every: 50) {
                try cluster.run(["members", "remove", "b", "--yes", "--config", cluster.nodeFile("a")]).output.contains(
                    "start or remove c first")
            }
            try #require(isRefused, "\(cluster.logs)")
            try cluster.remove("b", via: "a", options: ["--force", "--yes"])
            try cluster.ask("a", ["keys", "put", "color", "red"])
            try cluster.remove("c", via: "a")
            try cluster.waitFor(voters: ["a"], at: "a")
        }

        @Test func rollbackVerdictEndsOnceTheNodeHasEveryCommit() throws {
            let cluster = try threeVoters()
            cluster.kill("c")
            let verdict = try cluster.write("a\n", to: "c/data/rolled-back")
            try cluster.start("c")
            #expect(becomesTrue(every: 20) { access(verdict, F_OK) != 0 }, "\(cluster.logs)")
        }

        @Test func simultaneousJoinsOnLoopbackChooseDifferentAddresses() throws {
            let cluster = try JoinedCluster()
            let token = try JoinedCluster.token(in: found(cluster))
            try cluster.start("a")
            try cluster.waitUntilServing(Self.greeting)
            let joins = try ["b", "c"].map {
                try cluster.spawn(
                    ["join", cluster.raft(1), token, "--directory", "\(cluster.directory)/\($0)"], log: "joins")
            }
            let results = joins.map { $0.wait() }
            #expect(results.allSatisfy { $0 == .exited(status: 0) }, "\(cluster.text(of: "joins.log"))")
        }

        @Test func unusableTokensGetNothing() throws {
            let cluster = try JoinedCluster()
            let revoked = try JoinedCluster.token(in: found(cluster))
            try cluster.start("a")
            try cluster.ask("a", ["join-tokens", "revoke", revoked])
            let spent = try JoinedCluster.token(in: cluster.ask("a", ["join-tokens", "create", "--uses", "1"]))
            try cluster.expectSuccess(joining(cluster, "b", host: 2, spent))
            let expired = try JoinedCluster.token(in: cluster.ask("a", ["join-tokens", "create", "--ttl", "1s"]))
            #expect(try becomesTrue(every: 100) { try cluster.ask("a", ["join-tokens", "list"]).contains("no valid") })
            for (token, message) in [(revoked, "does not know"), (spent, "used up"), (expired, "has expired")] {
                let (succeeded, output) = try cluster.run(joining(cluster, "c", host: 3, token))
                #expect(!succeeded && output.contains(message), "\(output)")
                #expect(access(cluster.nodeFile("c"), F_OK) != 0 && cluster.text(of: "c/data/tls/ca.crt").isEmpty)
            }

            cluster.kill("a")
            try FileManager.default.removeItem(atPath: "\(cluster.directory)/a/data")
            let empty = try cluster.run(["run", "--config", cluster.nodeFile("a")])
            #expect(!empty.succeeded && empty.output.contains("has no data of node a"), "\(empty.output)")
        }

        @Test func backupAndPassphraseAloneRestoreTheCluster() throws {
            let cluster = try JoinedCluster()
            let backend = try ScriptedBackend { request in
                "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(request.contains("X-Key: sesame\r\n") ? 1 : 0)"
            }
            defer { backend.stop() }
            _ = try found(cluster)
            try cluster.start("a")
            // The cluster's own CA needs no passphrase.
            try cluster.ask("a", ["snapshot", "save", "\(cluster.directory)/without-secrets"])
            try cluster.ask("a", ["secrets", "set", "key", "--file", try cluster.write("sesame", to: "secret")])
            try cluster.ask("a", ["consumers", "add", "anna"])
            let gateway = """
                { virtualAddresses: ["\(cluster.virtualAddress.ip)"],
                  listeners: [{ name: "web", port: \(cluster.virtualAddress.port) }],
                  routes: [{ path: "/", upstream: "\(backend.address)", requestHeaders: { set: { "X-Key": "${secret:key}" } } }] }
                """
            try cluster.ask("a", ["config", "apply", try cluster.write(gateway, to: "gateway.json5")])
            let (backup, passphrase) = (
                "\(cluster.directory)/backup", try cluster.write("a long passphrase", to: "words")
            )
            try cluster.ask("a", ["snapshot", "save", backup, "--passphrase-file", passphrase])
            try cluster.ask("a", ["snapshot", "save", "\(backup)-bare", "--key-saved-separately"])
            let authority = cluster.text(of: "a/data/tls/ca.crt")
            cluster.kill("a")
            try FileManager.default.removeItem(atPath: "\(cluster.directory)/a")

            let refused = try cluster.run(
                ["init", "--from", "\(backup)-bare", "--strict"] + cluster.machine("b", host: 2))
            #expect(!refused.succeeded && refused.output.contains("add --without-key"), "\(refused.output)")

            let restore = ["init", "--from", backup]
            let output = try cluster.expectSuccess(
                restore + ["--passphrase-file", passphrase] + cluster.machine("b", host: 2))
            try cluster.start("b")
            try cluster.waitUntilServing("1")
            #expect(try cluster.ask("b", ["consumers", "list"]).contains("anna"))
            #expect(cluster.text(of: "b/data/tls/ca.crt") == authority)
            #expect(cluster.text(of: "b/node.json5").contains(#"timing: "cautious""#))
            let again = try cluster.run(restore + cluster.machine("b", host: 2))
            #expect(!again.succeeded && again.output.contains("nothing was restored"), "\(again.output)")
            try cluster.expectSuccess(joining(cluster, "c", host: 3, via: 2, JoinedCluster.token(in: output)))
            try cluster.start("c")
            try cluster.waitFor(voters: ["b"], learners: ["c"], at: "c")

            for name in ["b", "c"] { cluster.kill(name) }
            let moved = IPAddress(v4: cluster.virtualAddress.ip.v4 + 1)
            let keyless = try cluster.expectSuccess(
                restore + ["--strict", "--without-key", "--address", "\(moved)"] + cluster.machine("d", host: 4))
            try cluster.start("d")
            #expect(try cluster.ask("d", ["config", "show"]).contains("[\"\(moved)\"]"))
            try cluster.expectSuccess(joining(cluster, "e", host: 5, via: 4, JoinedCluster.token(in: keyless)))
            #expect(cluster.text(of: "e/data/tls/ca.crt") != authority)
        }

        @Test(arguments: [false, true]) func clusterSetUpByHandIsSecuredWhileItServes(hasCertificates: Bool) throws {
            let cluster = try TestCluster(backends: 1)
            if hasCertificates { try cluster.secureWithCertificates() }
            try cluster.waitUntilCaughtUp()
            let load = try LoadProbe(cluster.nodes[1].proxy)
            let isSecured = try becomesTrue(every: 100) { try cluster.run(["members", "secure"]).status == 0 }
            #expect(load.stop().failures.isEmpty)
            try #require(isSecured, "\(cluster.logs())")
            let hasSwitched = becomesTrue(every: 20) {
                (1...3).allSatisfy {
                    (try? cluster.text(of: "data/gw\($0)/tls/peers"))?.contains("keys listed") == true
                }
            }
            try #require(hasSwitched, "\(cluster.logs())")
            for id in 1...3 { cluster.kill(id) }
            for id in 1...3 { try cluster.start(id) }
            try cluster.waitUntilCaughtUp()

            var created = ""
            _ = try becomesTrue(every: 100) {
                created = try cluster.run(["join-tokens", "create"]).output
                return created.contains("gwjoin_")
            }
            let joined = try JoinedCluster()
            try joined.expectSuccess(
                ["join", "\(cluster.nodes[0].raft)", try JoinedCluster.token(in: created)]
                    + joined.machine("gw4", host: 4))
            try joined.start("gw4")
            try joined.waitFor(voters: ["gw1", "gw2", "gw3", "gw4"], at: "gw4")
        }
    }
}
