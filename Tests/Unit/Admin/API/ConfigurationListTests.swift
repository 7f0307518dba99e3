import Admin
import Model
import Posix
import TLS
import Testing

@Suite struct ConfigurationListTests {
    @Test func rateLimitsCountTheirRoutesAndQuotasHaveNoPeriod() {
        let limits = [
            RateLimit(name: "rate", rate: .init(requests: 60, period: .seconds(30), burst: 5), by: .consumer),
            RateLimit(name: "quota", rate: .init(requests: 900, period: .seconds(900), reset: .daily)),
            RateLimit(name: "open", rate: nil, concurrent: 4, isDryRun: true),
        ]
        let routes = [["rate"], ["rate", "quota"], []].map {
            Route(paths: ["/"], action: .upstream("app"), behavior: RouteBehavior(rateLimits: $0))
        }
        let entries = RateLimitsDocument(limits, routes: routes).rateLimits
        #expect(entries.map(\.routes) == [2, 1, 0])
        #expect(entries.map(\.requests) == [60, 900, nil])
        #expect(entries.map(\.periodSeconds) == [30, nil, nil])
        #expect(entries.map(\.resets) == [nil, "daily", nil])
        #expect(entries.map(\.by) == ["consumer", "address", "address"])
    }

    @Test func listenersNameTheirCertificatesButNotTheirKeys() {
        var tls = ListenerTLS(
            TLSServerSettings(certificates: [.init(certificate: "/a.crt", key: "/a.key")], profile: .modern))
        tls.storedCertificates = [.init(name: "shop", position: 1)]
        let listeners = [
            Listener(name: "web", port: 80, redirectTo: "tls"), Listener(name: "tls", port: 443, tls: tls),
        ]
        let entries = ListenersDocument(listeners).listeners
        #expect(entries.map(\.http2) == [false, true])
        #expect(entries.map(\.tls?.certificates) == [nil, ["/a.crt", "shop"]])
        #expect(entries[1].tls?.minimumVersion == "1.3")
    }
}
