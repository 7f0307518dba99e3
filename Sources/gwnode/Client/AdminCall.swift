import Gateway
import Posix

/// A request to a node's admin API.
package struct AdminCall: Sendable {
    package var method: HTTPMethod
    /// Path and query, percent-encoded.
    package var target: String
    package var body: [UInt8]
    package var ifMatch: String?
    package var ifNoneMatch: String?
    package var token: AdminToken?
    /// For the whole exchange.
    package var timeout: Nanoseconds

    package init(
        method: HTTPMethod, target: String, body: [UInt8] = [], ifMatch: String? = nil, timeout: Nanoseconds
    ) {
        self.method = method
        self.target = target
        self.body = body
        self.ifMatch = ifMatch
        self.timeout = timeout
    }

    static func get(
        _ path: String, _ query: [String] = [], _ consistency: AdminServices.Consistency = .linearizable,
        timeout: Nanoseconds = AdminCall.readTimeout
    ) -> AdminCall {
        let query = consistency == .stale ? query + ["stale"] : query
        let target = query.isEmpty ? path : "\(path)?\(query.joined(separator: "&"))"
        return AdminCall(method: .get, target: target, timeout: timeout)
    }

    /// A node gives up on a read of its own accord before this timeout, and says why.
    static let readTimeout = Nanoseconds.seconds(5)
    /// Of several nodes one may hang; the status is to come from another one then.
    static let statusTimeout = Nanoseconds.seconds(2)
    /// A node gives up on agreement of its own accord before this timeout.
    private static let agreementTimeout = Nanoseconds.seconds(40)

    static func put(_ target: String, _ body: [UInt8], ifMatch: String? = nil) -> AdminCall {
        AdminCall(method: .put, target: target, body: body, ifMatch: ifMatch, timeout: agreementTimeout)
    }

    static func post(_ target: String, _ body: [UInt8], ifMatch: String? = nil) -> AdminCall {
        AdminCall(method: .post, target: target, body: body, ifMatch: ifMatch, timeout: agreementTimeout)
    }

    static func delete(_ target: String) -> AdminCall {
        AdminCall(method: .delete, target: target, timeout: agreementTimeout)
    }
}

extension AdminCall {
    /// - Parameter host: as which the node knows itself.
    func message(to host: String) -> [UInt8] {
        var fields: [HTTPCall.Field] = []
        if let token { fields.append(("Authorization", "Bearer \(token.text)")) }
        if let ifMatch { fields.append(("If-Match", ifMatch)) }
        if let ifNoneMatch { fields.append(("If-None-Match", ifNoneMatch)) }
        return HTTPCall.message(method, target, host: host, fields: fields, body: body)
    }
}
