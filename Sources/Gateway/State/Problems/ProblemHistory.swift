import Model
import Posix

/// The open problems, and the changes that a webhook has yet to get. The cluster replicates one history, so that a new
/// leader neither repeats nor loses a message. Each node has another for what the log cannot store.
package struct ProblemHistory: Equatable, Sendable {
    package static let level: FeatureLevel = .fifth

    package enum Limit {
        package static let open: Int = 256
        package static let causes: Int = 32
        /// Applies to one update, and to the undelivered changes.
        package static let changes: Int = 128
    }

    package struct Update: Equatable, Sendable {
        /// The version that the update was derived from. It applies to no other.
        package var version: UInt64
        package var changes: [ProblemChange]
        package var delivered: [String: UInt64]

        package init(version: UInt64, changes: [ProblemChange], delivered: [String: UInt64]) {
            self.version = version
            self.changes = changes
            self.delivered = delivered
        }
    }

    package internal(set) var version: UInt64 = 0
    package internal(set) var open: [ProblemChange] = []
    /// The number of changes for webhooks so far. `undelivered` has the last of them.
    package internal(set) var changeCount: UInt64 = 0
    package internal(set) var undelivered: [ProblemChange] = []
    /// For each webhook's name, the number of changes that it no longer needs.
    package internal(set) var delivered: [String: UInt64] = [:]

    package init() {}

    /// Returns false if the update is outdated.
    @discardableResult
    package mutating func apply(_ update: Update) -> Bool {
        guard update.version == version else { return false }
        version &+= 1
        for change in update.changes {
            open.removeAll { problem in problem.id == change.id }
            if change.kind != .ended, open.count < Limit.open { open.append(change) }
            guard change.event != nil else { continue }
            undelivered.append(change)
            changeCount &+= 1
        }
        delivered = update.delivered
        undelivered = undelivered.suffix(min(count(after: delivered.values.min() ?? changeCount), Limit.changes))
        return true
    }

    /// Counts the changes that follow the first `delivered`, including those that were dropped.
    package func count(after delivered: UInt64) -> Int { Int(clamping: changeCount - min(delivered, changeCount)) }
}

extension ClusterState {
    mutating func apply(_ update: ProblemHistory.Update) -> StateCommandOutcome {
        guard level >= ProblemHistory.level, problems.apply(update) else { return .unchanged }
        for change in update.changes {
            if let event = change.event { journal.append(event, at: change.at) }
        }
        return .applied
    }
}
