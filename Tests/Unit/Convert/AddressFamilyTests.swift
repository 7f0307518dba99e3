import Convert
import Testing

@Suite struct AddressFamilyTests {
    private func isOnlyIPv4(_ converted: Converted) -> Bool {
        converted.text.contains("ipv6: false")
    }

    @Test(arguments: [
        ("*:80", true), (":80-89", true), ("0.0.0.0:80 v4v6", true), (":::80", false), (":80,ipv6@:80", false),
        ("10.0.0.9:80", false), (":80,2001:db8::1:80", false),
    ])
    func aBindKeepsItsFamily(bind: String, expected: Bool) throws {
        let converted = try Converted("listen a\n bind \(bind)\n server a 10.0.0.1:81")
        #expect(isOnlyIPv4(converted) == expected)
        #expect(converted.everything.contains("all IPv6 addresses") == bind.contains("db8"))
    }

    @Test(arguments: [
        ("", true), ("listen 80;", true), ("listen 80; listen [::]:80;", false), ("listen 10.0.0.9:80;", false),
    ])
    func aListenKeepsItsFamily(lines: String, expected: Bool) throws {
        #expect(isOnlyIPv4(try .nginx("\(lines) return 204;")) == expected)
    }

    @Test func reportsServersThatGainAFamily() throws {
        let converted = try Converted(
            """
            server { listen 80; listen [::]:80; return 204; }
            server { listen 80; server_name a.org; return 204; }
            server { listen [::]:81; return 204; }
            server { listen [::]:82 ipv6only=off; return 204; }
            """)
        #expect(converted.lines(.reported) == [2, 3])
    }
}
