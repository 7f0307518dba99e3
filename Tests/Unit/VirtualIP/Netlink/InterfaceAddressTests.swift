import Posix
import Testing
import VirtualIP

@Suite struct InterfaceAddressTests {
    private func address(
        _ text: String, _ prefixLength: UInt8, on interface: UInt32 = 2, for seconds: UInt32? = nil
    ) -> InterfaceAddress {
        InterfaceAddress(IPAddress(text)!, prefixLength: prefixLength, interface: interface, secondsLeft: seconds)
    }

    private func hostAddresses(_ addresses: InterfaceAddress...) -> [String] {
        addresses.hostAddresses.map(\.description).sorted()
    }

    @Test func addressWithASubnetIsAHostAddress() {
        #expect(hostAddresses(address("10.0.0.1", 24), address("fd00::1", 64)) == ["10.0.0.1", "fd00::1"])
    }

    @Test func shortLivedFullPrefixAddressIsNotAHostAddress() {
        #expect(hostAddresses(address("10.0.0.1", 24), address("10.0.0.9", 32, for: 3)) == ["10.0.0.1"])
        #expect(hostAddresses(address("10.0.0.9", 32, for: 1)) == [])
    }

    /// Cloud providers assign /32 and /128 addresses, either permanently or by DHCP.
    @Test func soleAddressOfAnInterfaceIsAHostAddress() {
        #expect(hostAddresses(address("10.0.0.1", 32)) == ["10.0.0.1"])
        #expect(hostAddresses(address("10.0.0.1", 32), address("10.0.0.9", 32, for: 2)) == ["10.0.0.1"])
        #expect(
            hostAddresses(address("10.0.0.1", 32, for: 3600), address("fe80::1", 64), address("fd00::1", 128)).count
                == 3)
    }

    /// Another program that manages virtual addresses leaves such an address behind when it is killed.
    @Test func fullPrefixAddressBesideAHostAddressIsNotOne() {
        #expect(hostAddresses(address("10.0.0.1", 24), address("10.0.0.9", 32)) == ["10.0.0.1"])
        #expect(hostAddresses(address("10.0.0.1", 24, on: 3), address("10.0.0.9", 32)) == ["10.0.0.1", "10.0.0.9"])
    }
}
