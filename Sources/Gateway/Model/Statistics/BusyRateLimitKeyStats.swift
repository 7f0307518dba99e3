/// The request and rejection counts, over roughly the last minute, of one heavily used rate limit key, such as a client
/// address.
package struct BusyRateLimitKeyStats: Equatable, Sendable {
    package enum Limit {
        package static let keys = 16
        package static let textBytes = 256
    }

    package var limit: String
    package var subject: String
    package var requests: UInt32
    package var refused: UInt32

    package init(limit: String, subject: String, requests: UInt32, refused: UInt32) {
        self.limit = limit
        self.subject = subject
        self.requests = requests
        self.refused = refused
    }
}
