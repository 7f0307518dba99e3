import BackendSimulation
import FailoverSimulation
import Glibc
import Posix
import Raft
import Simulation
import UploadSimulation

/// Runs each mutant's simulation against it, and prints the seed that caught it. This file is compiled only in the
/// generated mutants package.
///
/// `hunt [NUMBER [SEEDS]]` exits with status 1 if a mutant survives that many seeds, or if a seed fails without the
/// mutant too. `hunt list` prints the mutant numbers, so that they can be run in parallel.
@main
enum Hunt {
    private static let seeds: UInt64 = 10_000

    static func main() {
        if CommandLine.arguments.dropFirst() == ["list"] {
            for number in mutants.indices { print(number) }
            return
        }
        Log.setLevel(nil)
        let arguments = CommandLine.arguments.dropFirst().compactMap { UInt64($0) }
        let limit = arguments.count < 2 ? seeds : arguments[1]
        var failures = 0
        for (number, mutant) in mutants.enumerated() where arguments.isEmpty || arguments[0] == UInt64(number) {
            var found: (seed: UInt64, violation: String)?
            for seed in mutant.firstSeed..<mutant.firstSeed + limit where found == nil {
                activeMutant = number
                guard let violation = mutant.violation(seed) else { continue }
                activeMutant = -1
                if let unrelated = mutant.violation(seed) {
                    print("\(number)\t\(seed)\tfails without the mutant too: \(unrelated)")
                    failures += 1
                } else {
                    found = (seed, violation)
                }
            }
            let seeds = found.map { String($0.seed) } ?? "not in \(limit)"
            print("\(number)\t\(seeds)\t\(mutant.name) (\(mutant.source)): \(found?.violation.prefix(100) ?? "")")
            fflush(nil)
            if found == nil { failures += 1 }
        }
        exit(failures == 0 ? 0 : 1)
    }

    static func raft(_ seed: UInt64) -> String? {
        var simulation = Simulation(SimulationPlan(seed: seed))
        return simulation.run().violation
    }

    static func reverts(_ seed: UInt64) -> String? {
        var simulation = Simulation(SimulationPlan(seed: seed, hasRevert: true))
        return simulation.run().violation
    }

    /// Cuts the power while the log starts new segments. The cluster's simulation rarely hits those few operations.
    static func logRoll(_ seed: UInt64) -> String? {
        let (disk, options) = (MemoryDisk(), WriteAheadLog<MemoryDisk>.Options(segmentBytes: 1))
        do {
            try disk.createDirectory("/wal")
            var log = try WriteAheadLog.create(in: "/wal", disk: disk, incarnation: 1, options: options)
            disk.stop(after: Int(seed % 32))
            while (try? log.append([.hardState(HardState())])) != nil {}
            disk.losePower(.random(RandomSource(seed: seed)))
            var (replay, syncs) = (WALReplay(), PendingSyncs<MemoryDisk>())
            _ = try WriteAheadLog.recover(
                "/wal", disk: disk.copy(), incarnation: 1, options: options, into: &replay, deferring: &syncs)
            return nil
        } catch { return "\(error)" }
    }

    static func uploads(_ seed: UInt64) -> String? { UploadScenario.run(seed: seed).violation }

    static func backends(_ seed: UInt64) -> String? { BackendScenario.run(seed: seed).violation }

    static func spread(_ seed: UInt64) -> String? { SpreadScenario.run(seed: seed, recovers: false).violation }

    static func clockDrift(_ seed: UInt64) -> String? { ClockDriftScenario.run(seed: seed).violation }

    static func slowdown(_ seed: UInt64) -> String? { SlowdownScenario.run(seed: seed).violation }

    static func longLease(_ seed: UInt64) -> String? { LongLeaseScenario.run(seed: seed).violation }

    static func stepDown(_ seed: UInt64) -> String? { StepDownScenario.run(seed: seed).violation }

    static func lone(_ seed: UInt64) -> String? { LoneScenario.run(seed: seed).violation }

    static func unpluggedStandby(_ seed: UInt64) -> String? {
        LoneScenario.runWithUnpluggedStandby(seed: seed).violation
    }

    static func moves(_ seed: UInt64) -> String? { MoveScenario.run(seed: seed).violation }

    static func interruptedExport(_ seed: UInt64) -> String? {
        MoveScenario.runWithInterruptedExport(seed: seed).violation
    }

    static func longOutage(_ seed: UInt64) -> String? { MoveScenario.runWithLongOutage(seed: seed).violation }

    static func stops(_ seed: UInt64) -> String? { StopScenario.run(seed: seed).violation }

    static func forwarding(_ seed: UInt64) -> String? { ForwardingScenario.run(seed: seed).violation }

    static func silentOwner(_ seed: UInt64) -> String? { ForwardingScenario.runWithSilentOwners(seed: seed).violation }
}
