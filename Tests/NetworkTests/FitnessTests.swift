import Gateway
import Glibc
import Namespaces
import Posix
import Testing
import Waiting

/// Tests that the virtual address goes to a node that can serve clients.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct FitnessTests {
    /// The holder is the leader and otherwise healthy. With this timing, the address moves for no other reason.
    @Test func aHolderThatCanNotOpenAPortHandsTheAddressOver() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let former = try cluster.holder()
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        let other = try cluster.occupy(port: 8081, at: former)
        defer { end(other) }
        try cluster.serve(ports: [8080, 8081], asking: former)
        let next = try cluster.holder(otherThan: former)
        #expect(get(SocketAddress("\(NetworkCluster.virtualAddress):8081")!, within: .seconds(20)))
        #expect(cluster.log("gw\(former)").contains("moving the virtual addresses to gw\(next)"))
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }

    @Test func aNodeThatCanNotOpenItsPortDoesNotGetTheAddress() throws {
        let cluster = try NetworkCluster()
        let holder = try cluster.holder()
        let unfit = holder % 3 + 1
        cluster.signal(SIGTERM, unfit)
        cluster.waitForEnd(unfit)
        let other = try cluster.occupy(port: 8080, at: unfit)
        defer { end(other) }
        try cluster.start(unfit)
        // Wait until the holder knows of the problem. Before that, it would accept the transfer.
        let isKnown = eventually(every: 25) { () -> Bool? in
            cluster.status(of: holder)?.contains("gw\(unfit): cannot listen on") == true ? true : nil
        }
        try #require(isKnown == true, "\(cluster.logs())")
        let isRefused = eventually { () -> Bool? in
            guard let order = try? cluster.beginOrder(["leader", "transfer", "--to", "gw\(unfit)"], at: holder) else {
                return nil
            }
            return order.wait() != .exited(status: 0) && cluster.log("orders").contains("cannot serve clients")
                ? true : nil
        }
        #expect(isRefused == true, "\(cluster.logs())")
        cluster.signal(SIGKILL, holder)
        cluster.waitForEnd(holder)
        let third = 6 - holder - unfit
        #expect(eventually { (try? cluster.holder()) == third ? true : nil } == true, "\(cluster.logs())")
    }

    private func end(_ process: ChildProcess) {
        process.signal(SIGKILL)
        _ = process.wait()
    }
}
