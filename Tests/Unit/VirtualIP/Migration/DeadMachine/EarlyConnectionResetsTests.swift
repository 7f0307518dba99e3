import Posix
import Testing
import VirtualIP

@Suite struct EarlyConnectionResetsTests {
    private let local = SocketAddress("192.0.2.10:443")!
    private let client = IPAddress("198.51.100.7")!
    private let due = Instant.zero + EarlyConnectionResets.delay

    private func record(_ port: UInt16) -> ConnectionRebuildRecord {
        ConnectionRebuildRecord(slot: 0, local: local, peer: SocketAddress(ip: client, port: port), idleState: nil)
    }

    private func reply(_ resets: inout EarlyConnectionResets, to flags: TCPSegmentHeader.Flags, from port: UInt16)
        -> TCPSegmentHeader?
    {
        let segment = TCPSegmentHeader(from: port, to: local.port, sequence: 5, acknowledgement: 77, flags: flags)
        return resets.handleSegment(segment, at: local.ip, from: client)
    }

    @Test func probedClientIsResetAtTheSequenceNumberThatItExpects() throws {
        var resets = EarlyConnectionResets([record(1)], at: .zero)
        #expect(resets.turn(at: .zero) { [] }.isEmpty)
        #expect(reply(&resets, to: .acknowledgement, from: 1) == nil)
        #expect(resets.turn(at: due) { [] } == [record(1)])
        #expect(resets.nextDeadline == nil)
        let reset = reply(&resets, to: .acknowledgement, from: 1)
        #expect(reset?.flags == [.reset, .push] && reset?.sequence == 77 && reset?.destinationPort == 1)
    }

    @Test func newConnectionFromTheSamePortIsLeftAlone() {
        var resets = EarlyConnectionResets([1, 2, 3].map(record), at: .zero)
        _ = reply(&resets, to: .syn, from: 1)
        #expect(resets.turn(at: due) { [record(2).flow] } == [record(3)])
        _ = reply(&resets, to: .syn, from: 3)
        for port: UInt16 in 1...4 { #expect(reply(&resets, to: .acknowledgement, from: port) == nil) }
    }
}
