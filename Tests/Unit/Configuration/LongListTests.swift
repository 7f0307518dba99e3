import Configuration
import Model
import Posix
import Testing

@Suite struct LongListTests {
    private func source(_ members: String) -> String { "{ listeners: [{ name: 'web', port: 80 }], \(members) }" }

    private func load(_ members: String) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        try GatewayConfiguration.load(Array(source(members).utf8), file: "gateway.json5", as: .new)
    }

    private func list(_ count: Int, _ element: (Int) -> String) -> String {
        "[\((0..<count).map(element).joined(separator: ", "))]"
    }

    private func networks(_ count: Int) -> String {
        list(count) { number in "'10.\(number / 256).\(number % 256).0/24'" }
    }

    @Test func acceptsLongListsAndLargeQuotas() throws {
        let limits = list(9) { number in "{ name: 'l\(number)', requests: 25000001, resets: 'daily' }" }
        let names = list(9) { number in "'l\(number)'" }
        let route = "path: '/', upstream: '10.0.0.1:80', deny: \(networks(257)), rateLimits: \(names)"
        let loaded = try load("routes: [{ \(route) }], rateLimits: \(limits)")
        #expect(loaded.value.routes[0].behavior.rateLimits.count == 9)
    }

    @Test func routesAndPartsShareThePolicysList() throws {
        func routes(_ path: String) -> String {
            "routes: [{ path: '\(path)', upstream: '10.0.0.1:80', policies: ['p'] }]"
        }
        let main = source("policies: [{ name: 'p', deny: \(networks(300)) }], \(routes("/"))")
        let files = ConfigurationFile.stored([PartName.main: main, "shop": "{ \(routes("/shop/{id}")) }"])
        let lists = try AssembledConfiguration(files).merged.routes.map(\.behavior.deny)
        try #require(lists.map(\.count) == [300, 300])
        #expect(lists[0] === lists[1])
    }

    @Test func aListThatIsTooLongIsTheOnlyProblem() {
        let upstreams = list(1001) { number in "{ name: 'u\(number)', backends: ['10.0.0.1:80'] }" }
        let error = #expect(throws: ConfigurationProblems.self) {
            try load("routes: [{ path: '/', upstream: 'u1' }], upstreams: \(upstreams)")
        }
        #expect(error?.problems.map(\.message) == ["found 1001 elements"])
    }

    @Test(arguments: 0..<UInt64(8))
    func theIndexAgreesWithALinearSearch(seed: UInt64) {
        var random = RandomSource(seed: seed)
        // Few bits vary, so that many networks are nested.
        func address() -> IPAddress {
            let bits = random.next() & 0xc000_0001_c001_0003
            return random.below(2) == 0
                ? IPAddress(v4: UInt32(truncatingIfNeeded: bits)) : IPAddress(high: bits, low: bits & 1)
        }
        let networks = (0..<400).compactMap { _ in IPNetwork(address(), prefixLength: Int(random.below(129))) }
        let list = NetworkList(networks)
        for client in (0..<200).map({ _ in address() }) {
            let found = list.prefixes.longestMatch(client)
            #expect(found == list.filter { network in network.contains(client) }.map(\.prefixLength).max(), "\(client)")
        }
    }
}
