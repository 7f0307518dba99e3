import Posix
import Testing
import VirtualIP

private func image(_ port: UInt16) -> TCPConnectionImage {
    TCPConnectionImage(
        local: SocketAddress(ip: IPAddress("10.0.0.100")!, port: 80),
        peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: port),
        options: .init(
            maximumSegmentSize: 1460, windowScales: nil, hasSelectiveAcknowledgements: true, timestamp: nil),
        windows: .init(sendWL1: 1, send: 2, maxWindow: 3, receive: 4, receiveUpdatedAt: 5),
        sendSequence: 6, unacknowledged: [], unsentCount: 0, receiveSequence: 7, unread: [1])
}

@Suite struct OrphanListTests {
    private let list = OrphanConnectionList([image(1), image(2)], open: Set([1, 2, 3, 4].map { image($0).flow }))

    @Test func flowsThatAreNotResumedAreReset() {
        #expect(Set(list.ended.map(\.peer.port)) == [3, 4])
        #expect(Set(list.flowsToReset(resumed: [image(1).flow, image(2).flow]).map(\.peer.port)) == [3, 4])
        #expect(Set(list.flowsToReset(resumed: [image(2).flow]).map(\.peer.port)) == [1, 3, 4], "it could not be made")
    }

    @Test func listOfEndedFlowsIsCapped() {
        let many = (0...ConnectionRebuildRecordTable.capacity).map { number in
            ConnectionRebuildRecord.Flow(
                local: SocketAddress(ip: IPAddress("10.0.0.100")!, port: number > 60_000 ? 81 : 80),
                peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: UInt16(number % 60_001)))
        }
        #expect(OrphanConnectionList([], open: Set(many)).ended.count == ConnectionRebuildRecordTable.capacity)
    }

    @Test func roundTripsAndRejectsWrongLengths() throws {
        let bytes = list.encoded()
        #expect(try OrphanConnectionList(decoding: bytes) == list)
        #expect(throws: BinaryDecodingError.self) { try OrphanConnectionList(decoding: bytes + [0]) }
        for count in bytes.indices {
            #expect(throws: BinaryDecodingError.self) { try OrphanConnectionList(decoding: Array(bytes.prefix(count))) }
        }
    }
}
