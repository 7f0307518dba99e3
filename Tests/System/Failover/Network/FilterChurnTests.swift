import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// Tests the holder while other programs on its machine change nftables rules. The kernel makes gate renewals wait for
/// those changes.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct FilterChurnTests {
    /// Uses timing that tolerates a busy machine, so that the address is not released for an unrelated reason.
    @Test func holderKeepsAddressDuringChurn() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        let holder = try cluster.waitForHolder()
        let churn = try cluster.churnFilters(of: holder, times: 12)
        #expect(churn.wait() == .exited(status: 0), "\(cluster.log("churn"))")
        #expect(try cluster.waitForHolder() == holder)
        #expect(!cluster.log("gw\(holder)").contains("vip: released"), "\(cluster.logs())")
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }

    /// With the shortest lease, renewals may come too late. The test requires only that the address never has two
    /// owners.
    @Test func failoversDuringChurnNeverHaveTwoOwners() throws {
        let cluster = try NetworkCluster(timing: .fast)
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        let churns = try cluster.network.nodes.map { try cluster.churnFilters(of: $0, times: 1000) }
        for signal in [SIGKILL, SIGSTOP] {
            let oldHolder = try #require(
                eventually { try? cluster.network.holders(of: NetworkCluster.virtualAddress).first })
            let mac = try cluster.network.macAddress(of: oldHolder)
            cluster.signal(signal, oldHolder)
            let isMoved = eventually { observer.currentOwner.map { $0 != mac } == true ? true : nil }
            #expect(isMoved == true, "another node answers\n\(cluster.logs())")
            if signal == SIGSTOP {
                cluster.signal(SIGCONT, oldHolder)
            } else {
                cluster.waitForExit(oldHolder)
                try cluster.start(oldHolder)
            }
        }
        for churn in churns {
            churn.signalGroup(SIGKILL)
            _ = churn.wait()
        }
        for node in cluster.network.nodes { try cluster.waitUntilHealthy(node) }
        _ = try cluster.waitForHolder()
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }
}
