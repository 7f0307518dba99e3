import Posix
import Raft
import Testing
import VirtualIP

private let four = IPAddress("10.0.0.100")!
private let six = IPAddress("fd00::100")!

@Suite struct GuardMessagesTests {
    private let orders = [
        GuardCommand(sequence: 1, lease: nil, isShuttingDown: false),
        GuardCommand(sequence: 2, lease: nil, share: .borrowed([four], boot: 8), isShuttingDown: false),
        GuardCommand(
            sequence: .max, lease: Lease(term: Term(7), validUntil: .distantFuture, claimableFrom: .zero),
            share: .own([six]), isShuttingDown: true, onHold: .everything, heldBack: [four], addresses: [four, six],
            witnesses: NoticePeers(
                node: NodeID(3), key: NoticeSigningKey(first: 1, second: .max),
                peers: [SocketAddress("10.0.0.1:8101")!, SocketAddress("[fd00::2]:8101")!])),
    ]
    private let reports: [GuardReport] = [
        .state(
            GuardReport.State(
                sequence: 9, fence: .kernel, held: [four, six], holdsUntil: Instant(nanoseconds: 5), stuck: [four],
                resignation: .carrierLost)),
        .state(
            GuardReport.State(
                sequence: 0, fence: .guard, held: [], holdsUntil: .zero, onHold: .newConnections)),
        .refused(what: "there is no interface x", cure: "see `ip link`"),
        .introduction(speaks: GuardCommand.version, version: "1.2.3"),
        .troubles([AddressProblem(four, .refused, "no"), AddressProblem(six, .heldElsewhere, "02:00:00:00:00:09")]),
    ]

    @Test func ordersAndReportsComeBackAsTheyWere() throws {
        for order in orders { #expect(try GuardCommand(decoding: order.encoded()) == order) }
        for report in reports { #expect(try GuardReport(decoding: report.encoded()) == report) }
    }

    /// The handshake's format must never change, so that a gateway can always detect an incompatible guard.
    @Test func theIntroductionIsReadableForAllVersions() throws {
        let bytes: [UInt8] = [3, 99, 5, 0, 0, 0] + Array("9.9.9".utf8)
        #expect(try GuardReport(decoding: bytes) == .introduction(speaks: 99, version: "9.9.9"))
    }

    @Test func cutShortIsRefused() {
        for bytes in orders.map({ $0.encoded() }) {
            for length in 0..<bytes.count {
                #expect(throws: BinaryDecodingError.self) { try GuardCommand(decoding: Array(bytes.prefix(length))) }
            }
        }
        for bytes in reports.map({ $0.encoded() }) {
            for length in 0..<bytes.count {
                #expect(throws: BinaryDecodingError.self) { try GuardReport(decoding: Array(bytes.prefix(length))) }
            }
        }
    }

    @Test func theLargestOrderIsOneDatagram() {
        let peers = (0..<GuardCommand.Limit.witnesses).map { SocketAddress(ip: six, port: UInt16($0)) }
        let order = GuardCommand(
            sequence: 1, lease: nil, isShuttingDown: false,
            addresses: Array(repeating: six, count: VirtualIPClaimState.addressLimit),
            witnesses: NoticePeers(node: NodeID(1), key: .random(), peers: peers))
        #expect(order.encoded().count <= GuardCommand.Limit.bytes)
    }

    @Test(arguments: UInt64(1)...300)
    func anyBytesAreHarmless(seed: UInt64) {
        var random = RandomSource(seed: seed)
        for var bytes in orders.map({ $0.encoded() }) + reports.map({ $0.encoded() }) {
            for _ in 0..<4 { bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(random.below(256)) }
            _ = try? GuardCommand(decoding: bytes)
            _ = try? GuardReport(decoding: bytes)
        }
    }
}
