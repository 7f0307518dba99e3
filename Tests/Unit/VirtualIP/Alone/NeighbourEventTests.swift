import CLinux
import Posix
import Testing
import VirtualIP

@Suite struct NeighbourEventTests {
    private let mac: [UInt8] = [2, 0, 0, 0, 0, 1]
    private let v4 = IPAddress(v4: 0xc000_020a)
    private let v6 = IPAddress(high: 0x2001_0db8_0000_0000, low: 16)

    private var samples: [(bytes: [UInt8], protocolNumber: Int32, event: NeighbourEvent)] {
        [
            (NeighbourPacket.gratuitousARP(v4, mac: mac), ETH_P_ARP, .claim(v4)),
            (NeighbourPacket.arpProbe(v4, mac: mac), ETH_P_ARP, .probe(v4)),
            (NeighbourPacket.neighbourAdvertisement(v6, mac: mac), ETH_P_IPV6, .claim(v6)),
            (NeighbourPacket.neighbourProbe(v6), ETH_P_IPV6, .probe(v6)),
        ]
    }

    @Test func tellsClaimsFromProbesAndOrdinaryRequests() {
        for sample in samples {
            #expect(NeighbourEvent(sample.bytes, protocolNumber: sample.protocolNumber) == sample.event)
        }
        var packet = NeighbourPacket.gratuitousARP(v4, mac: mac)
        packet[27] = 1
        #expect(NeighbourEvent(packet, protocolNumber: ETH_P_ARP) == nil)
        packet[7] = 2
        #expect(NeighbourEvent(packet, protocolNumber: ETH_P_ARP) == .claim(v4))
    }

    @Test func damagedPacketsAreSafeToParse() {
        var random = RandomSource(seed: 1)
        for sample in samples {
            for _ in 0..<500 {
                var bytes = sample.bytes
                bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(random.below(256))
                bytes.removeLast(Int(random.below(UInt32(bytes.count))))
                let event = NeighbourEvent(bytes, protocolNumber: sample.protocolNumber)
                #expect(event == nil || bytes.count >= 28)
            }
        }
    }
}
