import Posix
import Raft

/// A question about the requests that the nodes have recorded.
package struct RequestQuery: Equatable, Sendable {
    package static let limitRange = 1...1000
    package static let defaultLimit = 100

    /// The query as the admin API got it. Other nodes are sent this form, and check it themselves.
    package let parameters: [String: String]
    /// The parts to which the client of the admin API is confined, if any.
    package let parts: [String]?
    package let filter: RequestFilter
    package let limit: Int
    package let includesQueries: Bool
    /// Whether the nodes are to record matching requests that succeed, for the next query.
    package let follows: Bool
    package let cursor: RequestCursor

    package init(_ parameters: [String: String], parts: [String]? = nil) throws(RequestQueryError) {
        let names = RequestFilter.parameterNames + ["limit", "queries", "follow", "after"]
        self.parameters = parameters.filter { names.contains($0.key) }
        self.parts = parts
        filter = try RequestFilter(parameters, parts: parts)
        guard let limit = Int(parameters["limit"] ?? "\(Self.defaultLimit)"), Self.limitRange.contains(limit) else {
            throw RequestQueryError("limit", "use 1 to \(Self.limitRange.upperBound)")
        }
        self.limit = limit
        includesQueries = try Self.flag("queries", parameters)
        follows = try Self.flag("follow", parameters)
        guard let cursor = RequestCursor(parameters["after"] ?? "") else {
            throw RequestQueryError("after", "use the cursor of an earlier response")
        }
        self.cursor = cursor
    }

    private static func flag(_ name: String, _ parameters: [String: String]) throws(RequestQueryError) -> Bool {
        switch parameters[name] {
        case nil, "false": return false
        case "", "true": return true
        case _: throw RequestQueryError(name, "use true or false, or omit it")
        }
    }
}

/// For each node, the sequence number of the last request that a follower has been told about. Any node can continue
/// from a cursor.
package struct RequestCursor: Equatable, Sendable, CustomStringConvertible {
    private static let maxBytes = 4096

    package var positions: [NodeID: UInt64] = [:]

    package init() {}

    package init?(_ text: String) {
        guard text.utf8.count <= Self.maxBytes else { return nil }
        for entry in text.split(separator: ",") {
            let numbers = entry.split(separator: ".", omittingEmptySubsequences: false).map { UInt64($0) }
            guard numbers.count == 2, let node = numbers[0], let position = numbers[1] else { return nil }
            positions[NodeID(node)] = position
        }
    }

    package var description: String {
        positions.sorted { $0.key < $1.key }.map { "\($0.key).\($0.value)" }.joined(separator: ",")
    }
}
