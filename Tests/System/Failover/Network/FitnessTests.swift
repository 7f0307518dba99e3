import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// Tests that the virtual address goes to a node that can serve clients.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct FitnessTests {
    /// The holder is the leader and otherwise healthy. With this timing, the address moves for no other reason.
    @Test func holderThatCannotListenHandsAddressOver() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let oldHolder = try cluster.waitForHolder()
        let observer = try OwnershipObserver(interface: "switch0", address: NetworkCluster.virtualAddress)
        defer { observer.stop() }
        let occupier = try cluster.occupy(port: 8081, at: oldHolder)
        defer { killAndWait(occupier) }
        try cluster.setListeners(ports: [8080, 8081], via: oldHolder)
        let next = try cluster.waitForHolder(otherThan: oldHolder)
        #expect(get(SocketAddress("\(NetworkCluster.virtualAddress):8081")!, within: .seconds(20)))
        #expect(cluster.log("gw\(oldHolder)").contains("moving the virtual addresses to gw\(next)"))
        #expect(observer.violations.isEmpty, "two owners at one time\n\(cluster.logs())")
    }

    @Test func nodeThatCannotListenDoesNotGetAddress() throws {
        let cluster = try NetworkCluster()
        let holder = try cluster.waitForHolder()
        let unfit = holder % 3 + 1
        cluster.signal(SIGTERM, unfit)
        cluster.waitForExit(unfit)
        let occupier = try cluster.occupy(port: 8080, at: unfit)
        defer { killAndWait(occupier) }
        try cluster.start(unfit)
        // Wait until the holder knows of the problem. Before that, it would accept the transfer.
        let isKnown = eventually(every: 25) { () -> Bool? in
            cluster.status(of: holder)?.contains("gw\(unfit): cannot listen on") == true ? true : nil
        }
        try #require(isKnown == true, "\(cluster.logs())")
        let isRefused = eventually { () -> Bool? in
            guard let command = try? cluster.spawn(["leader", "transfer", "--to", "gw\(unfit)"], at: holder) else {
                return nil
            }
            return command.wait() != .exited(status: 0) && cluster.log("orders").contains("cannot serve clients")
                ? true : nil
        }
        #expect(isRefused == true, "\(cluster.logs())")
        cluster.signal(SIGKILL, holder)
        cluster.waitForExit(holder)
        let third = 6 - holder - unfit
        #expect(eventually { (try? cluster.waitForHolder()) == third ? true : nil } == true, "\(cluster.logs())")
    }

    @Test func aNodeTakesOverAgainOnceItsSecondCableIsBack() throws {
        let cluster = try NetworkCluster(
            nodes: 2, timing: .wan, addresses: [NetworkCluster.virtualAddress, "10.78.0.100"], hasSecondNetwork: true)
        var holder = try cluster.waitForHolder()
        for _ in 0..<3 {
            try cluster.network.setSecondCable(of: holder, isPlugged: false)
            let next = try cluster.waitForHolder(otherThan: holder)
            try cluster.network.setSecondCable(of: holder, isPlugged: true)
            holder = next
        }
        #expect(eventually { (try? cluster.leader(via: holder)) == holder ? true : nil } == true)
    }

    private func killAndWait(_ process: ChildProcess) {
        process.signal(SIGKILL)
        _ = process.wait()
    }
}
