import CLinux
import Gateway
import Glibc
import Posix
import Testing
import VirtualIP

/// A worker puts idle connections into the descriptor store. The guard's side of the store runs inside the test
/// process.
@Suite struct DescriptorStoreTests {
    private let custody: DescriptorStore
    private let keeper: GuardDescriptorStore
    private let gateway: TestGateway
    private let backend: TestBackend

    init() throws {
        custody = try DescriptorStore()
        custody.addresses = [IPAddress("127.0.0.1")!]
        let end = try custody.begin()
        let descriptors = end.descriptors.map { dup($0) }
        keeper = try GuardDescriptorStore(
            channel: GuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
        backend = try TestBackend(named: "one")
        var options = ProxyOptions(limits: TestGateway.limits)
        options.custody = custody
        gateway = try TestGateway(
            TestGateway.configuration([backend.address]), options: options, secrets: nil)
    }

    private var places: [Int] { (0..<TestGateway.limits.clients).filter { custody.table.generation($0) != 0 } }

    /// Returns whether a connection is stored as idle with this number of consumed bytes.
    private func isAtRest(_ consumed: Int) -> Bool { places.contains { custody.table.consumed($0) == consumed } }

    @Test func aConnectionAtRestGoesIntoCustodyWithWhatWasTakenOfIt() throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isAtRest(0) }, "one that never asked anything, too")
        #expect(try client.get().text == "one")
        #expect(gateway.wait { isAtRest(TestSocket.get.utf8.count) })
        #expect(places.count == 1)
        let left = keeper.sortOut(custody.addresses).atRest
        #expect(left.count == 1)
        left.forEach { close($0) }
        #expect(try client.get().text == "one", "the gateway has it still")
    }

    /// Only the killed gateway had the partial head, so the connection cannot continue.
    @Test func oneOfWhichMoreWasTakenIsReset() throws {
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        #expect(gateway.wait { isAtRest(TestSocket.get.utf8.count) })
        try client.send("GET / HT")
        #expect(gateway.wait { gateway.pool.statistics.bytesReceived > UInt64(TestSocket.get.utf8.count) })
        #expect(keeper.sortOut(custody.addresses).atRest == [])
        #expect(throws: TestSocket.TransferError.self) { try client.message() }
    }

    @Test func thoseOfOtherAddressesAreReset() throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isAtRest(0) })
        #expect(keeper.sortOut([IPAddress("192.0.2.1")!]).atRest == [])
        #expect(throws: TestSocket.TransferError.self) { try client.message() }
    }

    /// The client must see the close even though the guard still holds a descriptor for the socket.
    @Test(arguments: [true, false])
    func itsEndIsSent(afterAnAnswer: Bool) throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isAtRest(0) })
        if afterAnAnswer {
            try client.send("GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n")
            #expect(try client.message().text == "one")
        } else {
            gateway.pool.retire(custody.addresses, endsIdle: true)
        }
        #expect(throws: TestSocket.TransferError.self) { try client.message() }
        #expect(places.isEmpty)
        keeper.letGo()
        #expect(keeper.sortOut(custody.addresses).atRest == [])
    }

    @Test func anotherGuardGetsThem() throws {
        let client = try gateway.connect()
        #expect(gateway.wait { isAtRest(0) })
        let former = try #require(places.first.map { custody.table.generation($0) })
        keeper.stop()
        custody.end()
        let end = try custody.begin()
        let descriptors = end.descriptors.map { dup($0) }
        let next = try GuardDescriptorStore(
            channel: GuardChannel(owning: descriptors[0]),
            table: DescriptorStoreTable(memory: FileDescriptor(owning: descriptors[1])))
        #expect(gateway.wait { places.contains { custody.table.generation($0) > former } })
        let left = next.sortOut(custody.addresses).atRest
        #expect(left.count == 1)
        left.forEach { close($0) }
        withExtendedLifetime(client) {}
    }
}
