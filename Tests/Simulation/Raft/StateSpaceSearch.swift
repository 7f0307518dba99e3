import Posix
import Raft

/// Explores every order of events in a small cluster of real Raft cores, breadth first, within a budget of message
/// losses, crashes, timeouts and proposals. Each node has its own time, so no order depends on clocks. Leases do depend
/// on clocks and are left to the seeded simulation.
package struct StateSpaceSearch {
    /// The number of events of each kind that may occur in addition to deliveries and disk writes.
    package struct Budget: Hashable, Sendable {
        package var timeouts: Int
        package var proposals: Int
        package var losses: Int
        package var crashes: Int

        package init(timeouts: Int, proposals: Int, losses: Int, crashes: Int) {
            self.timeouts = timeouts
            self.proposals = proposals
            self.losses = losses
            self.crashes = crashes
        }
    }

    package struct Outcome: Sendable {
        /// A description of the violation and the events that led to it, or nil if there is none.
        package var violation: String?
        package var states = 0
        /// The search has visited every state that is reachable within this many events.
        package var depth = 0
        /// Whether the search has visited every state that is reachable within the budget.
        package var isComplete = false
    }

    private let nodes: Int
    private let maxStates: Int
    private var seen: Set<Int> = []

    package init(nodes: Int, maxStates: Int) {
        self.nodes = nodes
        self.maxStates = maxStates
    }

    package mutating func run(_ budget: Budget) -> Outcome {
        var outcome = Outcome()
        var level = [Path(state: ExploredCluster(nodes: nodes, budget: budget), events: nil)]
        while !level.isEmpty {
            var next: [Path] = []
            for path in level {
                for event in path.state.possibleEvents {
                    var state = path.state
                    state.handle(event)
                    guard seen.insert(state.hashValue).inserted else { continue }
                    let reached = Path(state: state, events: Step(event: event, previous: path.events))
                    outcome.states += 1
                    if let violation = state.violation {
                        outcome.violation = "\(violation) after \(reached.events?.all ?? [])"
                        return outcome
                    }
                    if outcome.states >= maxStates { return outcome }
                    next.append(reached)
                }
            }
            outcome.depth += 1
            level = next
        }
        outcome.isComplete = true
        return outcome
    }

    private struct Path {
        var state: ExploredCluster
        var events: Step?
    }

    /// A linked list of the events that led to a state, newest first.
    private final class Step {
        let event: ExploredCluster.Event
        let previous: Step?

        init(event: ExploredCluster.Event, previous: Step?) {
            self.event = event
            self.previous = previous
        }

        var all: [ExploredCluster.Event] { (previous?.all ?? []) + [event] }
    }
}
