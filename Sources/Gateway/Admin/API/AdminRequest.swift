import HTTP
import Posix
import TLS

/// An admin API request that has been read completely and is within the size limits.
package struct AdminRequest: Sendable {
    package var method: HTTPMethod
    /// The path's segments, percent-decoded: `/v1/config` is `["v1", "config"]`.
    package var path: [String]
    /// The percent-decoded query parameters. If a name is repeated, the last value wins.
    package var query: [String: String]
    package var fields: Fields
    package var body: [UInt8]
    /// Identifies the client, by IP address or local user, as the author of its changes in the configuration history
    /// and the event journal.
    package var author: String
    /// The identity in the client's certificate, on a listener that requires one.
    package var certificate: ClusterCertificateSubject?
    package var clientKind: AdminClientKind = .unidentified
    /// Set by the connection on which the client waits for the response.
    package var pending: PendingRequest?

    /// The header fields that the admin API uses.
    package struct Fields: Sendable {
        package var host: String?
        package var authorization: String?
        package var origin: String?
        package var fetchSite: String?
        package var ifMatch: String?
        package var ifNoneMatch: String?
        package var lastEventID: String?
        var acceptsGzip = false

        package init(
            host: String? = nil, authorization: String? = nil, origin: String? = nil, fetchSite: String? = nil,
            ifMatch: String? = nil,
            ifNoneMatch: String? = nil
        ) {
            self.host = host
            self.authorization = authorization
            self.origin = origin
            self.fetchSite = fetchSite
            self.ifMatch = ifMatch
            self.ifNoneMatch = ifNoneMatch
        }
    }

    package init(
        method: HTTPMethod, path: [String], query: [String: String] = [:], fields: Fields = Fields(),
        body: [UInt8] = [], author: String
    ) {
        self.method = method
        self.path = path
        self.query = query
        self.fields = fields
        self.body = body
        self.author = author
    }

    /// Splits a path at its slashes and percent-decodes each segment. Returns nil if an escape is malformed or the
    /// result is not UTF-8.
    package static func segments(_ path: some StringProtocol) -> [String]? {
        var segments: [String] = []
        for segment in path.split(separator: "/") {
            guard let decoded = PercentEncoding.decode(segment) else { return nil }
            segments.append(decoded)
        }
        return segments
    }

    /// Parses a query string such as `a=1&b`. Returns nil if an escape is malformed or the result is not UTF-8.
    package static func query(_ text: some StringProtocol) -> [String: String]? {
        var query: [String: String] = [:]
        for pair in text.split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = PercentEncoding.decode(parts[0]),
                let value = PercentEncoding.decode(parts.count == 2 ? parts[1] : "")
            else { return nil }
            query[name] = value
        }
        return query
    }
}
