import CLinux
import Glibc
import Model
import Posix
import Proxy
import Testing
import VirtualIP

@testable import GatewayTestKit

/// A worker puts idle connections into the descriptor store. The guard's side of the store runs inside the test
/// process.
@Suite struct DescriptorStoreTests {
    private let store: DescriptorStore
    private let guardSide: GuardDescriptorStore
    private let gateway: TestGateway
    private let backend: TestBackend

    init() throws {
        store = try DescriptorStore()
        store.addresses = [IPAddress("127.0.0.1")!]
        let guardEnd = try store.connect()
        let descriptors = guardEnd.descriptors.map { dup($0) }
        guardSide = try GuardDescriptorStore(
            channel: VirtualIPGuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
        backend = try TestBackend(named: "one")
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.descriptorStore = store
        gateway = try TestGateway(
            TestGateway.configuration([backend.address]), options: options, pki: nil)
    }

    private var storedSlots: [Int] { (0..<TestGateway.limits.clients).filter { store.table.generation($0) != 0 } }

    /// Returns whether a connection is stored as idle with this number of consumed bytes.
    private func isStoredAsIdle(_ consumed: Int) -> Bool {
        storedSlots.contains { store.table.consumed($0) == consumed }
    }

    @Test func storesIdleConnectionWithItsConsumedByteCount() throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isStoredAsIdle(0) }, "one that never asked anything, too")
        #expect(try client.get().text == "one")
        #expect(gateway.wait { isStoredAsIdle(TestSocket.get.utf8.count) })
        #expect(storedSlots.count == 1)
        let idle = guardSide.takeIdleAndResetOthers(store.addresses).idle
        #expect(idle.count == 1)
        idle.forEach { close($0) }
        #expect(try client.get().text == "one", "the gateway has it still")
    }

    /// Only the killed gateway had the partial head, so the connection cannot continue.
    @Test func resetsConnectionWithPartiallyReadRequest() throws {
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        #expect(gateway.wait { isStoredAsIdle(TestSocket.get.utf8.count) })
        try client.send("GET / HT")
        #expect(gateway.wait { gateway.pool.statistics.bytesReceived > UInt64(TestSocket.get.utf8.count) })
        #expect(guardSide.takeIdleAndResetOthers(store.addresses).idle == [])
        #expect(throws: TestSocket.TransferError.self) { try client.readMessage() }
    }

    @Test func resetsConnectionsOfOtherAddresses() throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isStoredAsIdle(0) })
        #expect(guardSide.takeIdleAndResetOthers([IPAddress("192.0.2.1")!]).idle == [])
        #expect(throws: TestSocket.TransferError.self) { try client.readMessage() }
    }

    /// The client must see the close even though the guard still holds a descriptor for the socket.
    @Test(arguments: [true, false])
    func closingAStoredConnectionReachesTheClient(afterResponse: Bool) throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isStoredAsIdle(0) })
        if afterResponse {
            try client.send("GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n")
            #expect(try client.readMessage().text == "one")
        } else {
            let departing = gateway.pool.announceDeparture(from: store.addresses, migrates: false)
            gateway.pool.depart(departing, DepartureLimits(idleDeadline: .now()))
        }
        #expect(throws: TestSocket.TransferError.self) { try client.readMessage() }
        #expect(storedSlots.isEmpty)
        guardSide.sweepNow()
        #expect(guardSide.takeIdleAndResetOthers(store.addresses).idle == [])
    }

    @Test func storesConnectionsAgainWithANewGuard() throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isStoredAsIdle(0) })
        let previousGeneration = try #require(storedSlots.first.map { store.table.generation($0) })
        guardSide.stop()
        store.disconnect()
        let guardEnd = try store.connect()
        let descriptors = guardEnd.descriptors.map { dup($0) }
        let next = try GuardDescriptorStore(
            channel: VirtualIPGuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
        #expect(gateway.wait { storedSlots.contains { store.table.generation($0) > previousGeneration } })
        let idle = next.takeIdleAndResetOthers(store.addresses).idle
        #expect(idle.count == 1)
        idle.forEach { close($0) }
        withExtendedLifetime(client) {}
    }
}
