import Testing
import VirtualIP

@Suite struct SysctlCheckTests {
    /// The kernel uses the higher of the values for `all` and for the interface.
    @Test(arguments: [
        (0, 0, ["arp_announce"]), (2, 0, []), (0, 2, []), (1, 0, ["arp_announce"]),
    ])
    func warnsAboutWeakARPAnnounce(all: Int, perInterface: Int, expected: [String]) {
        let warnings = FailoverSysctlCheck.warnings(interface: "eth0") { path in
            switch path {
            case "net/ipv4/conf/all/arp_announce": all
            case "net/ipv4/conf/eth0/arp_announce": perInterface
            default: nil
            }
        }
        #expect(warnings.map { String($0.prefix(12)) } == expected)
    }

    @Test(arguments: [(0, 1, true), (1, 0, true), (1, 2, false), (0, 0, false)])
    func warnsAboutStrictReversePathFilter(all: Int, perInterface: Int, isStrict: Bool) {
        let warnings = FailoverSysctlCheck.warnings(interface: "eth0") { path in
            switch path {
            case "net/ipv4/conf/all/rp_filter": all
            case "net/ipv4/conf/eth0/rp_filter": perInterface
            default: nil
            }
        }
        #expect(warnings.count == (isStrict ? 1 : 0))
    }
}
