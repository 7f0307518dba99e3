import Glibc
import Nodes
import Testing
import Waiting

extension ClusterTests {
    /// Shows that the other tests would notice the death of a node.
    @Suite struct UnorderedExitTests {
        @Test(arguments: [SIGILL, SIGKILL, SIGTERM]) func failsTheTest(signal: Int32) throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            let process = try #require(cluster.nodes[0].process)
            kill(process.pid, signal)
            try #require(becomesTrue { process.poll() != nil })
            withKnownIssue { cluster.kill(1) }
        }
    }
}
