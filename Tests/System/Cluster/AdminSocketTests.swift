import FoundationEssentials
import Glibc
import Testing
import Waiting

extension ClusterTests {
    @Suite struct AdminSocketTests {
        /// Uses the Unix socket through the CLI, before and after a kill, and expects the user's name in the
        /// configuration history.
        @Test func servesUnixSocketAndReplacesStaleSocketAfterKill() throws {
            let cluster = try TestCluster(nodes: 1)
            cluster.kill(1, signal: SIGTERM)
            let file = "\(cluster.directory)/gw1.json5"
            let text = try String(contentsOfFile: file, encoding: .utf8)
            let adminSetting = "admin: \"\(cluster.nodes[0].admin)\",\n  peers"
            try text.replacing(adminSetting, with: "admin: \"unix:admin.sock\",\n  peers").write(
                toFile: file, atomically: false, encoding: .utf8)
            let socket = "unix:\(cluster.directory)/admin.sock"
            for _ in 0..<2 {
                try cluster.start(1)
                let putCommand = ["keys", "put", "where", "here", "--admin", socket]
                #expect(eventually { try? cluster.run(putCommand, via: []).status == 0 ? true : nil } == true)
                let statusCommand = ["status", "--config", file]
                #expect(
                    eventually { try? cluster.run(statusCommand, via: []).status == 0 ? true : nil } == true,
                    "\(cluster.logs())")
                cluster.kill(1)
            }
            try cluster.start(1)
            let next = "\(cluster.directory)/next.json5"
            try cluster.gatewayFile(comment: "by socket").write(toFile: next, atomically: false, encoding: .utf8)
            let applyCommand = ["config", "apply", next, "--admin", socket]
            #expect(eventually { try? cluster.run(applyCommand, via: []).status == 0 ? true : nil } == true)
            let user = String(cString: getpwuid(getuid()).pointee.pw_name)
            #expect(
                try cluster.run(["config", "history", "--admin", socket], via: []).output.contains("user \(user)"))
        }
    }
}
