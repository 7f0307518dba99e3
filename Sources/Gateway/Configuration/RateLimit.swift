import Posix

/// How often, and how many at a time, the same client may ask. One name has one count in the whole cluster.
package struct RateLimit: Equatable, Sendable {
    /// Of whom all requests count together.
    package enum Subject: Equatable, Sendable, CustomStringConvertible {
        /// A client's address; of IPv6 its /64.
        case address
        case route
        /// Requests without one count by their address.
        case consumer
        /// Whoever sends the same value; those who send none count by their address.
        case header(String)

        package var description: String {
            switch self {
            case .address: "address"
            case .route: "route"
            case .consumer: "consumer"
            case .header(let name): "header:\(name)"
            }
        }
    }

    /// So many in a time.
    package struct Rate: Equatable, Sendable {
        package var requests: Int
        package var span: Nanoseconds
        /// How many may come at once.
        package var burst: Int

        package init(requests: Int, span: Nanoseconds, burst: Int? = nil) {
            self.requests = requests
            self.span = span
            self.burst = burst ?? requests
        }
    }

    package var name: String
    /// Nil: only those under way at a time are counted.
    package var rate: Rate?
    /// Requests under way at a time, at each node; nil: any number.
    package var concurrent: Int?
    package var subject: Subject
    /// Nothing is refused; it is only counted what would be.
    package var isDryRun: Bool

    package init(
        name: String, rate: Rate?, concurrent: Int? = nil, by subject: Subject = .address, isDryRun: Bool = false
    ) {
        self.name = name
        self.rate = rate
        self.concurrent = concurrent
        self.subject = subject
        self.isDryRun = isDryRun
    }
}
