import Glibc
import Posix
import Raft
import Synchronization
import Testing
import VirtualIP
import Waiting

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct OrphanMessageTests {
    private let key = ReleaseNoticeSigningKey(first: 1, second: 2)
    private let messages: [OrphanConnectionMessage] = [
        OrphanConnectionMessage(
            node: NodeID(1), term: Term(4), .request(holder: NodeID(2), term: Term(5), offset: 2400, count: 64)),
        OrphanConnectionMessage(node: NodeID(1), term: Term(4), .chunk(offset: 1200, total: 1203, [1, 2, 3])),
        OrphanConnectionMessage(node: NodeID(1), term: Term(4), .acknowledgement(holder: NodeID(2))),
    ]

    @Test func signedMessagesRoundTrip() {
        for message in messages {
            #expect(OrphanConnectionMessage(message.encoded(key: key)) { $0 == NodeID(1) ? key : nil } == message)
        }
    }

    @Test func forgedOrTruncatedMessagesAreRejected() {
        for message in messages {
            let bytes = message.encoded(key: key)
            #expect(OrphanConnectionMessage(bytes) { _ in nil } == nil)
            #expect(OrphanConnectionMessage(bytes) { _ in ReleaseNoticeSigningKey(first: 1, second: 3) } == nil)
            #expect(OrphanConnectionMessage(bytes + [0]) { _ in key } == nil)
            for offset in bytes.indices {
                var forged = bytes
                forged[offset] ^= 1
                #expect(OrphanConnectionMessage(forged) { _ in key } == nil)
                #expect(OrphanConnectionMessage(Array(bytes.prefix(offset))) { _ in key } == nil)
            }
        }
    }

    @Test func guardIsStillHeardAfterItsNodeHasRestartedWithANewKey() throws {
        let reportedKey = Lock(key)
        let count = Lock(0)
        let listener = try ReleaseNoticeListener(
            on: SocketAddress(ip: IPAddress("127.0.0.1")!, port: 0), key: { _ in reportedKey.withLock { $0 } },
            deliver: { _ in count.withLock { $0 += 1 } })
        defer { listener.stop() }
        let address = try #require(Socket.localAddress(of: listener.descriptor))
        func isDelivered(_ bytes: [UInt8]) -> Bool {
            count.withLock { $0 = 0 }
            _ = address.withSockaddr { sendto(listener.descriptor, bytes, bytes.count, 0, $0, $1) }
            return eventually { count.withLock { $0 } == 1 ? true : nil } == true
        }
        let notice = VirtualIPReleaseNotice(node: NodeID(1), term: Term(4), cause: .processGone, connections: 1)
        #expect(isDelivered(notice.encoded(key: key)))
        reportedKey.withLock { $0 = ReleaseNoticeSigningKey(first: 3, second: 4) }
        #expect(isDelivered(messages[1].encoded(key: key)))
    }

    @Test func chunkFitsInOneDatagram() {
        let chunk = [UInt8](repeating: 0, count: OrphanConnectionMessage.chunkBytes)
        let message = OrphanConnectionMessage(node: NodeID(1), term: Term(1), .chunk(offset: 0, total: .max, chunk))
        #expect(message.encoded(key: key).count <= OrphanConnectionMessage.maxDatagramBytes)
    }
}

@Suite struct OrphanListReassemblerTests {
    private static let encodedList = (0..<200_001).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 8) }
    private let encodedList = Self.encodedList

    private func chunks(of request: OrphanConnectionReassembler.ChunkRequest) -> [(offset: UInt32, bytes: [UInt8])] {
        (0..<Int(request.count)).compactMap { index in
            let offset = Int(request.offset) + index * OrphanConnectionMessage.chunkBytes
            guard offset < encodedList.count else { return nil }
            return (UInt32(offset), Array(encodedList[offset...].prefix(OrphanConnectionMessage.chunkBytes)))
        }
    }

    @Test func losslessTransferNeedsNoRetryDelay() throws {
        var reassembler = OrphanConnectionReassembler(at: at(0))
        var requestCount = 0
        while reassembler.completeList == nil {
            let next = reassembler.nextRequest(at: at(0))
            let request = try #require(next, "the next question is due as soon as the last is answered")
            requestCount += 1
            #expect(reassembler.nextRequest(at: at(0)) == nil)
            for chunk in chunks(of: request) {
                reassembler.insert(offset: chunk.offset, total: UInt32(encodedList.count), chunk.bytes, at: at(0))
            }
        }
        #expect(reassembler.completeList == encodedList)
        #expect(requestCount == 3)
        #expect(reassembler.nextRequest(at: at(1000)) == nil)
    }

    @Test(arguments: UInt64(1)...50)
    func toleratesLostDuplicatedAndReorderedChunks(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var reassembler = OrphanConnectionReassembler(at: at(0))
        var now: UInt64 = 0
        while reassembler.completeList == nil, now < 10_000 {
            now += 1
            guard let request = reassembler.nextRequest(at: at(now)), random.below(4) > 0 else { continue }
            var chunks = chunks(of: request).filter { _ in random.below(3) > 0 }
            chunks += chunks.filter { _ in random.below(4) == 0 }
            for _ in 0..<chunks.count {
                chunks.swapAt(Int(random.below(UInt32(chunks.count))), Int(random.below(UInt32(chunks.count))))
            }
            for chunk in chunks {
                reassembler.insert(offset: chunk.offset, total: UInt32(encodedList.count), chunk.bytes, at: at(now))
            }
        }
        #expect(reassembler.completeList == encodedList)
    }

    @Test func inconsistentChunksAreIgnored() {
        var reassembler = OrphanConnectionReassembler(at: at(0))
        reassembler.insert(offset: 0, total: .max, [1], at: at(0))
        reassembler.insert(offset: 0, total: 0, [], at: at(0))
        #expect(reassembler.completeList == nil)
        reassembler.insert(offset: 0, total: 3, [1, 2], at: at(0))
        reassembler.insert(offset: 1, total: 3, [2, 3], at: at(0))
        reassembler.insert(offset: 1200, total: 3, [1, 2, 3], at: at(0))
        #expect(reassembler.completeList == nil)
        reassembler.insert(offset: 0, total: 4, [1, 2, 3, 4], at: at(0))
        #expect(reassembler.completeList == nil, "the total was told before")
        reassembler.insert(offset: 0, total: 3, [1, 2, 3], at: at(0))
        #expect(reassembler.completeList == [1, 2, 3])
    }
}
