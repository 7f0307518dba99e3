import Glibc
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct FileRootTests {
        @Test func missingRootIsAProblemUntilItIsDeployed() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1, extraSettings: "fileRoots: [\"/tmp\"],")
            let root = "\(cluster.directory)/www"
            try cluster.applyAndWait(
                cluster.gatewayFile().replacing("routes: [", with: "routes: [{ path: \"/app\", files: \"\(root)\" }, "))
            func statusNamesRoot() throws -> Bool {
                try cluster.run(["status", "--json"]).output.contains("No such file or directory; check the path")
            }
            #expect(try becomesTrue(every: 100, statusNamesRoot), "\(cluster.logs())")
            try cluster.waitUntilAllWorkersRespond("/app/") { $0.status == 503 }
            try makeDirectories(root)
            try replaceFile("\(root)/index.html", with: Array("deployed".utf8))
            try cluster.waitUntilAllWorkersRespond("/app/") { $0.body == "deployed" }
            #expect(try becomesTrue(every: 100) { try !statusNamesRoot() })
        }
    }
}
