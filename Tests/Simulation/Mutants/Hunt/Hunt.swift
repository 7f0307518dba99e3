import Glibc
import Posix
import Raft
import Simulation
import SpreadSimulation

/// Runs the Raft and storage simulation, or one of the address simulations, against each mutant in turn, and prints
/// the seed that caught it. This file is compiled only in the generated mutants package.
///
/// `hunt [NUMBER [SEEDS]]` exits with status 1 if a mutant survives that many seeds. `hunt list` prints the mutant
/// numbers, so that they can be run in parallel.
@main
enum Hunt {
    private static let seeds: UInt64 = 10_000

    static func main() {
        if CommandLine.arguments.dropFirst() == ["list"] {
            for number in 0..<mutants.count + spreadMutants.count + loneMutants.count { print(number) }
            return
        }
        Log.setLevel(nil)
        let arguments = CommandLine.arguments.dropFirst().compactMap { UInt64($0) }
        let limit = arguments.count < 2 ? seeds : arguments[1]
        var missed = 0
        for (number, mutant) in (mutants + spreadMutants + loneMutants).enumerated()
        where arguments.isEmpty || arguments[0] == UInt64(number) {
            activeMutant = number
            let run =
                number < mutants.count
                ? violation : number < mutants.count + spreadMutants.count ? spreadViolation : loneViolation
            let found = (mutant.firstSeed..<mutant.firstSeed + limit).lazy.compactMap { seed in
                run(seed).map { (seed, $0) }
            }.first
            let seeds = found.map { String($0.0) } ?? "not in \(limit)"
            print("\(number)\t\(seeds)\t\(mutant.name) (\(mutant.source)): \(found?.1.prefix(100) ?? "")")
            fflush(nil)
            if found == nil { missed += 1 }
        }
        exit(missed == 0 ? 0 : 1)
    }

    private static func violation(_ seed: UInt64) -> String? {
        var simulation = Simulation(SimulationPlan(seed: seed))
        return simulation.run().violation
    }

    private static func loneViolation(_ seed: UInt64) -> String? {
        var simulation = LoneSimulation(seed: seed)
        return simulation.run()
    }

    private static func spreadViolation(_ seed: UInt64) -> String? {
        var simulation = SpreadSimulation(seed: seed)
        return simulation.run(recovers: false)
    }
}
