import Gateway
import Glibc
import Namespaces
import Posix
import Testing
import Waiting

/// Tests the holder while other programs on its machine change nftables rules. The kernel makes gate renewals wait for
/// those changes.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct FilterChurnTests {
    /// Uses timing that tolerates a busy machine, so that the address is not released for an unrelated reason.
    @Test func theHolderStaysTheHolder() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        let holder = try cluster.holder()
        let churn = try cluster.churnFilters(of: holder, times: 12)
        #expect(churn.wait() == .exited(status: 0), "\(cluster.log("churn"))")
        #expect(try cluster.holder() == holder)
        #expect(!cluster.log("gw\(holder)").contains("vip: released"), "\(cluster.logs())")
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }

    /// With the shortest lease, renewals may come too late. The test requires only that the address never has two
    /// owners.
    @Test func failoversMeanwhileHaveOneOwner() throws {
        let cluster = try NetworkCluster(timing: .fast)
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        let churns = try cluster.network.nodes.map { try cluster.churnFilters(of: $0, times: 1000) }
        for signal in [SIGKILL, SIGSTOP] {
            let former = try #require(
                eventually { try? cluster.network.holders(of: NetworkCluster.virtualAddress).first })
            let hardware = try cluster.network.hardware(of: former)
            cluster.signal(signal, former)
            let isMoved = eventually { observer.current.map { $0 != hardware } == true ? true : nil }
            #expect(isMoved == true, "another node answers\n\(cluster.logs())")
            if signal == SIGSTOP {
                cluster.signal(SIGCONT, former)
            } else {
                cluster.waitForEnd(former)
                try cluster.start(former)
            }
        }
        for churn in churns {
            churn.signalGroup(SIGKILL)
            _ = churn.wait()
        }
        for node in cluster.network.nodes { try cluster.waitUntilWell(node) }
        _ = try cluster.holder()
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }
}
