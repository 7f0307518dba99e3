import Configuration
import Control
import Model
import Posix
import State
import Testing

@Suite struct CheckedDNSAnswersTests {
    @Test func onlyTheServerThatFailsOverIPv4GetsIPv6() throws {
        let text = """
            { listeners: [{ name: 'web', port: 80 }], routes: [],
              upstreams: [{ name: 'a', backends: ['localhost:81'] }, { name: 'b', backends: ['localhost:82'] }] }
            """
        let configuration = try GatewayConfiguration.load(Array(text.utf8), file: "", as: .new).value
        let (ipv4, ipv6) = (IPAddress(v4: 0x7f00_0001), IPAddress(high: 0, low: 1))
        let endpoints = [ipv4, ipv6].map { DNSEndpoint(SocketAddress(ip: $0, port: 0)) }
        func key(_ upstream: String, _ ip: IPAddress, _ port: UInt16) -> BackendKey {
            BackendKey(upstream: upstream, address: SocketAddress(ip: ip, port: port))
        }
        let checked = CheckedDNSAnswers(
            ResolvedBackends(configuration, [.host("localhost"): endpoints]), of: configuration,
            up: [key("a", ipv4, 81), key("b", ipv6, 82)], down: [key("b", ipv4, 82)])
        #expect(checked.failingNames == [.host("localhost"): DNSNameHealth(isIPv4Up: false, isIPv6Up: false)])
        let addresses = checked.backends.entries.values.joined().map { "\($0.address)" }
        #expect(addresses.sorted() == ["127.0.0.1:81", "127.0.0.1:82", "[::1]:82"])
    }
}
