import Control
import Glibc
import Model
import NameServer
import Posix
import Testing

/// Tests the resolver thread over real sockets against a test name server.
@Suite struct DNSResolverThreadTests {
    private static let app = DNSName.host("app.internal")

    private final class ObservedResolver: Sendable {
        let service: DNSResolverThread
        private let changes: Mailbox<Void>

        init(_ server: SocketAddress) throws {
            let changes = try Mailbox<Void>(capacity: 1)
            self.changes = changes
            service = try DNSResolverThread(
                DNSConfigurationSources(servers: [server], resolverFile: "/dev/null", hostsFile: "/dev/null")
            ) { changes.post(()) }
        }

        /// Waits for a cache entry that satisfies `condition`.
        func first(where condition: (DNSCacheEntry) -> Bool) -> DNSCacheEntry? {
            let deadline = Instant.now() + .seconds(30)
            while Instant.now() < deadline {
                if let record = service.current.records[DNSResolverThreadTests.app], condition(record) { return record }
                var ready = pollfd(fd: changes.descriptor, events: Int16(POLLIN), revents: 0)
                _ = poll(&ready, 1, 1000)
                _ = changes.drain()
            }
            return nil
        }
    }

    @Test(arguments: [false, true]) func resolvesAndKeepsAddressesWhileServerIsDown(truncates: Bool) throws {
        var zone = Zone()
        zone.records["app.internal"] = [.address("10.0.0.1")]
        zone.truncates = truncates
        let server = try NameServer(zone)
        let observed = try ObservedResolver(server.address)
        defer { observed.service.stop() }
        observed.service.setNames([Self.app: []])
        #expect(observed.first { $0.endpoints.map(\.address.ip.description) == ["10.0.0.1"] } != nil)
        server.stop()
        let lost = observed.first { $0.problem != nil }
        #expect(lost?.endpoints.count == 1 && lost?.problem?.contains("refused") == true, "\(lost as Any)")
        zone.records["app.internal"] = [.address("10.0.0.2")]
        let next = try NameServer(zone, at: server.address)
        defer { next.stop() }
        #expect(observed.first { $0.endpoints.contains { $0.address.ip.description == "10.0.0.2" } } != nil)
    }
}
