import Model
import Posix
import Raft

/// The response to `GET /v1/requests`.
package struct RequestsDocument: Codable, Equatable, Sendable {
    package struct SilentNode: Codable, Equatable, Sendable {
        package var node: String
        package var reason: String
    }

    /// The requests of all nodes that have answered, oldest first.
    package var requests: [RequestDocument] = []
    /// The value of `after` with which a follower continues.
    package var cursor = ""
    /// An upper bound for the matching requests since `after` that are not shown, because there were too many.
    package var missed = 0
    package var unanswered: [SilentNode] = []
}

/// Collects the nodes' answers to one query.
package struct RequestGathering: Sendable {
    /// The reason why a node's requests are missing.
    package enum Silence: String, Sendable {
        case disconnected = "it is not connected"
        case timedOut = "it did not answer in time"
    }

    private let query: RequestQuery
    private var cursor: RequestCursor
    private var waiting: [NodeID: String] = [:]
    private var result = RequestsDocument()

    package init(_ query: RequestQuery) {
        self.query = query
        cursor = query.cursor
    }

    package var isComplete: Bool { waiting.isEmpty }

    package mutating func expect(_ node: NodeID, named name: String) { waiting[node] = name }

    package mutating func skip(nodeNamed name: String, _ silence: Silence) {
        result.unanswered.append(.init(node: name, reason: silence.rawValue))
    }

    /// Adds a node's answer, unless none is expected from it.
    package mutating func add(_ answer: NodeRequests, from node: NodeID) {
        guard waiting.removeValue(forKey: node) != nil else { return }
        result.requests += answer.requests
        result.missed += Int(answer.missed)
        cursor.positions[node] = answer.last
    }

    /// The result so far. A node that has not answered keeps its place in the cursor, so a follower loses nothing.
    package var document: RequestsDocument {
        var document = result
        document.requests = result.requests.sorted { $0.time < $1.time }.suffix(query.limit)
        if !query.cursor.positions.isEmpty { document.missed += result.requests.count - document.requests.count }
        document.cursor = cursor.description
        document.unanswered += waiting.values.map { .init(node: $0, reason: Silence.timedOut.rawValue) }
        document.unanswered = document.unanswered.sorted { $0.node < $1.node }
        return document
    }
}
