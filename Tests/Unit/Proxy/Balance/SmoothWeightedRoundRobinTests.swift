import Posix
import Proxy
import Testing

@Suite struct SmoothWeightedRoundRobinTests {
    @Test func interleavesBackendsInProportionToWeight() {
        // nginx's own example: weights 5, 1, 1 give a a b a c a a.
        #expect(SmoothWeightedRoundRobin.period(weights: [5, 1, 1]) == [0, 0, 1, 0, 2, 0, 0])
        #expect(SmoothWeightedRoundRobin.period(weights: [1, 1, 1]) == [0, 1, 2])
    }

    @Test func backendsOfEqualWeightKeepTheOrderOfThePlainAlgorithm() {
        var random = RandomSource(seed: 1)
        for count in 1...40 {
            let weights = [1] + (0..<count).map { _ in Int(random.below(5)) }
            let total = weights.reduce(0, +)
            var current = weights.map { _ in 0 }
            for picked in SmoothWeightedRoundRobin.period(weights: weights) {
                current = zip(current, weights).map(+)
                #expect(Int(picked) == current.firstIndex(of: current.max()!))
                current[Int(picked)] -= total
            }
            #expect(current.allSatisfy { $0 == 0 })
        }
        #expect(SmoothWeightedRoundRobin.period(weights: Array(repeating: 1, count: 10_000)) == Array(0..<10_000))
    }

    @Test func commonDivisorShortensThePeriod() {
        #expect(SmoothWeightedRoundRobin.period(weights: [300, 100]) == [0, 0, 1, 0])
    }

    @Test func weightZeroIsNeverVisited() {
        #expect(SmoothWeightedRoundRobin.period(weights: [0, 2, 0]) == [1])
        #expect(SmoothWeightedRoundRobin.period(weights: [0, 0]).isEmpty)
        #expect(SmoothWeightedRoundRobin.period(weights: []).isEmpty)
    }

    @Test func hugeWeightsAreScaledAndNoneIsLost() {
        let period = SmoothWeightedRoundRobin.period(weights: [1000, 999, 998, 997, 996, 1])
        #expect(period.count <= SmoothWeightedRoundRobin.maximumPeriod + 6)
        let counts = (0..<6).map { choice in period.filter { $0 == choice }.count }
        #expect(counts[5] >= 1)
        #expect(abs(counts[0] - counts[4]) <= 4)
    }
}
