import Admin
import Glibc
import HTTP
import Node
import Posix

/// The demo's consumers, and the requests that it sends so that the dashboard has something to show.
enum DemoTraffic {
    enum Consumer: String, CaseIterable {
        /// Stays within the rate limit.
        case mobile
        /// Exceeds the rate limit.
        case partner
        /// Sends nothing, so that the user's own requests are not refused.
        case guest

        var key: String { "\(rawValue)-demo-key" }
    }

    private struct Sample {
        var path: String
        var key: String?
    }

    /// Returns one request for each number. None goes to the upstream `default`, whose backends must take turns for the
    /// user.
    private static func sample(_ number: Int) -> Sample {
        switch number % 20 {
        case 0: Sample(path: "/api/orders", key: nil)
        case 3, 9, 15: Sample(path: "/api/orders/\(number % 97)", key: Consumer.mobile.key)
        case 1, 5, 7, 11, 13, 17, 19: Sample(path: "/api/stock", key: Consumer.partner.key)
        default: Sample(path: "/shop/products/\(number % 11)", key: nil)
        }
    }

    /// Adds the consumers, and keeps those that an earlier demo in the same directory has added.
    static func addConsumers(_ client: ClusterAdminClient) throws(CommandError) {
        let consumers = Consumer.allCases.map {
            ConsumerImportDocument.Consumer(name: $0.rawValue, groups: nil, keys: [$0.key])
        }
        try client.send(.post("/v1/consumers", json: ConsumerImportDocument(consumers: consumers)))
    }

    /// Sends about 14 requests a second to `address` until the process ends.
    static func start(to address: SocketAddress) throws(DemoError) {
        do throws(SystemError) {
            try Thread(name: "traffic") { send(to: address) }.detach()
        } catch {
            throw DemoError("\(error); \(error.hint)")
        }
    }

    private static func send(to address: SocketAddress) {
        let client = HTTPClient(limits: HTTPClient.Limits(timeout: .seconds(1)))
        for number in 0... {
            let sample = sample(number)
            guard let url = HTTPURL("http://\(address)\(sample.path)") else { return }
            // A request fails if the user kills the holder of the address just then.
            _ = try? client.send(HTTPClientRequest(.get, url, fields: sample.key.map { [("apikey", $0)] } ?? []))
            // The pause rises and falls about once a minute, so that the charts are not flat.
            sleep(for: .microseconds(UInt64(70_000 + 20_000 * sin(Double(number) / 130))))
        }
    }
}
