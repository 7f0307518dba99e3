import FoundationEssentials
import Model

/// A question about a node's requests, or the answer to it. After its kind it is JSON, so that a later version can add
/// to a request's description.
package struct RequestQueryMessage: Codable, Equatable, Sendable {
    package struct Question: Codable, Equatable, Sendable {
        var parameters: [String: String]
        var parts: [String]?

        /// The query, or nil if this version does not understand it.
        package var query: RequestQuery? { try? RequestQuery(parameters, parts: parts) }
    }

    /// The size of an answer is limited, because it shares a connection with the replication of the log.
    package static let maxBytes = 512 << 10

    /// Relates an answer to its question.
    package var number: UInt64
    package var question: Question?
    package var answer: NodeRequests?

    package init(number: UInt64, asking query: RequestQuery) {
        self.number = number
        question = Question(parameters: query.parameters, parts: query.parts)
    }

    package init(number: UInt64, answer: NodeRequests) {
        self.number = number
        self.answer = answer
    }

    package init?(decoding bytes: [UInt8]) {
        guard PeerMessageKind(of: bytes) == .requestQuery, bytes.count <= Self.maxBytes,
            let message = try? JSONDecoder().decode(Self.self, from: Data(bytes.dropFirst()))
        else { return nil }
        self = message
    }

    /// Encodes the message, without the oldest requests of an answer that is too large.
    package func encoded() -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        guard let json = try? encoder.encode(self) else {
            preconditionFailure("documents hold no number that JSON cannot express")
        }
        guard json.count >= Self.maxBytes, var answer, !answer.requests.isEmpty else {
            return [PeerMessageKind.requestQuery.rawValue] + json
        }
        let excess = answer.requests.count - answer.requests.count * (Self.maxBytes * 9 / 10) / json.count
        answer.requests.removeFirst(excess)
        answer.missed = UInt32(clamping: Int(answer.missed) + excess)
        return RequestQueryMessage(number: number, answer: answer).encoded()
    }
}
