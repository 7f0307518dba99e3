/// A reason why no node can reset a client that waits for a response on a lost connection.
package enum HangExcuse: String, CaseIterable {
    case youngConnection = "the connection was too young to be shared"
    case missedRecord = "a running node had missed the record"
    case twoNodesDown = "two nodes were down"
    case cancelledMove = "a cancelled move had the only record"
    case missedCancellation = "a running node had missed the cancellation of a move"
    case staleCopy = "the next holder adopted a stale copy"

    static let checkedClients = "clients checked"

    var countName: String { "clients that hang because \(rawValue)" }

    /// How many of 10,000 clients may hang for this reason. The limits are a few times the usual shares.
    private var limit: Int {
        switch self {
        case .youngConnection, .twoNodesDown: 60
        case .missedRecord, .cancelledMove, .staleCopy: 20
        case .missedCancellation: 2
        }
    }

    /// Describes the first excuse that the runs with these total counts have used too often, if any.
    package static func violation(in totals: [String: Int]) -> String? {
        let checked = totals[checkedClients, default: 0]
        for excuse in allCases {
            let count = totals[excuse.countName, default: 0]
            // One fault can leave several clients hanging, which must not fail a short series of runs.
            let allowed = 3 + checked * excuse.limit / 10_000
            if count > allowed { return "\(excuse.countName): \(count) of \(checked), but at most \(allowed) may" }
        }
        return nil
    }
}
