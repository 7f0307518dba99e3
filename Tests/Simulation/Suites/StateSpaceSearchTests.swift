import Glibc
import Posix
import Simulation
import Testing

@Suite struct StateSpaceSearchTests {
    /// The maximum number of states to explore, from `GWNODE_STATES`. The default is lower if unoptimised.
    private static var maxStates: Int {
        getenv("GWNODE_STATES").flatMap { Int(String(cString: $0)) } ?? (isOptimizedBuild ? 10_000 : 500)
    }

    /// Explores every interleaving of three nodes with one election timeout and one proposal: some 180,000 states.
    @Test(.enabled(if: isOptimizedBuild, "needs an optimised build"))
    func threeNodeElectionAndProposalAreSafeInEveryOrder() {
        var search = StateSpaceSearch(nodes: 3, maxStates: 250_000)
        let outcome = search.run(.init(timeouts: 1, proposals: 1, losses: 0, crashes: 0))
        #expect(outcome.violation == nil && outcome.isComplete)
    }

    @Test(arguments: [
        StateSpaceSearch.Budget(timeouts: 2, proposals: 1, losses: 0, crashes: 1),
        StateSpaceSearch.Budget(timeouts: 2, proposals: 1, losses: 1, crashes: 0),
        StateSpaceSearch.Budget(timeouts: 3, proposals: 0, losses: 0, crashes: 1),
    ])
    func everyOrderOfEventsIsSafe(budget: StateSpaceSearch.Budget) {
        for nodes in [2, 3] {
            var search = StateSpaceSearch(nodes: nodes, maxStates: Self.maxStates)
            let outcome = search.run(budget)
            #expect(outcome.violation == nil)
            #expect(outcome.isComplete || outcome.states == Self.maxStates)
            let extent = outcome.isComplete ? "all" : "complete to depth \(outcome.depth)"
            print("\(nodes) nodes, \(budget): \(outcome.states) states, \(extent)")
        }
    }
}
