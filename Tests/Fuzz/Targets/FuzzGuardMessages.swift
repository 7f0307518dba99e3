import Posix
import Raft
import VirtualIP

/// Fuzzes what a guard exchanges with its gateway and with the next holder of its connections, and forwarded packets.
/// Datagrams are signed here, because a fuzzer cannot forge a signature.
func fuzzGuardMessages(_ input: [UInt8]) {
    checkRoundTrip(input, decode: MessageToVirtualIPGuard.init(decoding:)) { $0.encoded() }
    checkRoundTrip(input, decode: MessageFromVirtualIPGuard.init(decoding:)) { $0.encoded() }
    checkSigned(input, decode: VirtualIPReleaseNotice.init(_:key:)) { $0.encoded(key: key) }
    checkSigned(input, decode: ForwardedPacket.init(_:key:)) { $0.encoded(key: key) }
    checkSigned(input, decode: RaftDatagram.init(_:key:)) { $0.encoded(key: key) }
    let message = checkSigned(input, decode: OrphanConnectionMessage.init(_:key:)) { $0.encoded(key: key) }
    // Allocating the longest lists would dominate the run time.
    guard case .chunk(let offset, let total, let bytes) = message?.content,
        total < 1 << 20 || total > OrphanConnectionReassembler.maxBytes
    else { return }
    var reassembler = OrphanConnectionReassembler(at: .zero)
    reassembler.insert(offset: offset, total: total, bytes, at: .zero)
    let isWhole = offset == 0 && total == bytes.count && total > 0
    check(reassembler.completeList == (isWhole ? bytes : nil), "the list differs from its chunks")
    check((reassembler.nextRequest(at: .zero) == nil) == isWhole, "requests do not match the missing chunks")
}

private let key = ReleaseNoticeSigningKey(first: 1, second: 2)

@discardableResult
private func checkSigned<Message: Equatable>(
    _ input: [UInt8], decode: ([UInt8], (NodeID) -> ReleaseNoticeSigningKey?) -> Message?, encode: (Message) -> [UInt8]
) -> Message? {
    var datagram = BinaryWriter()
    datagram.write(raw: input)
    datagram.write(SipHash.hash(input, key: SipHash.Key(key.first, key.second)))
    for wrongKey in [nil, ReleaseNoticeSigningKey(first: 3, second: 4)] {
        check(decode(datagram.bytes) { _ in wrongKey } == nil, "a datagram is accepted without its key")
    }
    return checkRoundTrip(datagram.bytes, decode: { decode($0) { _ in key } }, encode: encode)
}
