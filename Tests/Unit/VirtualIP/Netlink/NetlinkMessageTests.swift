import Posix
import Testing
import VirtualIP

private let ipv4 = IPAddress("10.1.2.3")!
private let ipv6 = IPAddress("fd00::5")!

private func parse(_ bytes: [UInt8]) -> [NetlinkEvent] { bytes.withUnsafeBytes { NetlinkEvent.parse($0) } }

@Suite struct NetlinkMessageTests {
    /// RTM_NEWADDR has the same format as a request and as a notification.
    @Test func addressRoundTrip() {
        let bytes = NetlinkRequest.add(ipv4, interface: 7, lifetimeSeconds: 3, sequence: 1)
        #expect(parse(bytes) == [.address(InterfaceAddress(ipv4, prefixLength: 32, interface: 7, secondsLeft: 3))])
        let bytes6 = NetlinkRequest.add(ipv6, interface: 7, lifetimeSeconds: 3, sequence: 1)
        #expect(
            parse(bytes + bytes6).last
                == .address(InterfaceAddress(ipv6, prefixLength: 128, interface: 7, secondsLeft: 3)))
    }

    @Test func removalRoundTrip() {
        #expect(
            parse(NetlinkRequest.delete(ipv6, interface: 3, sequence: 9)) == [.addressRemoved(ipv6, interface: 3)])
    }

    @Test func deleteRequestHasTheExpectedEncoding() {
        #expect(
            NetlinkRequest.delete(ipv4, interface: 2, sequence: 5) == [
                40, 0, 0, 0, 21, 0, 5, 0, 5, 0, 0, 0, 0, 0, 0, 0, 2, 32, 0, 0, 2, 0, 0, 0, 8, 0, 2, 0, 10, 1, 2, 3, 8,
                0, 1, 0, 10, 1, 2, 3,
            ])
    }

    @Test func parsesAcknowledgements() {
        let success: [UInt8] = [20, 0, 0, 0, 2, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]
        #expect(parse(success) == [.acknowledgement(sequence: 5, code: 0)])
        let notPermitted: [UInt8] = [20, 0, 0, 0, 2, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255]
        #expect(parse(notPermitted) == [.acknowledgement(sequence: 5, code: 1)])
    }

    /// The states are INCOMPLETE, REACHABLE, FAILED and PERMANENT.
    @Test(arguments: [0x01, 0x02, 0x20, 0x80] as [UInt8], 16...36 as ClosedRange<UInt8>)
    func onlyAWholeMessageWithStateIncompleteIsAnUnresolvedNeighbour(state: UInt8, length: UInt8) {
        let header: [UInt8] = [length, 0, 0, 0, 28, 0, 2, 0, 1, 0, 0, 0, 0, 0, 0, 0]
        let body: [UInt8] = [2, 0, 0, 0, 7, 0, 0, 0, state, 0, 0, 1, 8, 0, 1, 0, 10, 1, 2, 3]
        let events = parse(Array((header + body).prefix(Int(length))))
        let isUnresolved = if case .unresolvedNeighbour = events.first { true } else { false }
        #expect(isUnresolved == (state == 0x01 && length == 36))
    }

    @Test func truncatedMessagesAreIgnored() {
        let bytes = NetlinkRequest.add(ipv6, interface: 7, lifetimeSeconds: 3, sequence: 1)
        for length in 0..<bytes.count { #expect(parse(Array(bytes.prefix(length))).isEmpty) }
    }

    @Test(arguments: UInt64(1)...500)
    func corruptedBytesDoNotCrashTheParser(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var bytes = NetlinkRequest.add(ipv4, interface: 7, lifetimeSeconds: 3, sequence: 1)
        bytes += NetlinkRequest.delete(ipv6, interface: 7, sequence: 2)
        for _ in 0..<8 { bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(random.below(256)) }
        #expect(parse(bytes).count <= bytes.count / 16)
    }
}
