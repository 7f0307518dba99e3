import BackendSimulation
import FailoverSimulation
import Glibc
import Posix
import Simulation
import UploadSimulation

/// Runs a simulation for consecutive seeds. At the first violation, it prints a transcript and the seed and exits with
/// status 1. A seed always reproduces the same run. It also fails if too many clients hang with an excuse.
@main
enum Soak {
    static func main() {
        let options = Options(CommandLine.arguments.dropFirst())
        let startedAt = Instant.now()
        var coverage = SimulationCoverage()
        var counts: [String: Int] = [:]
        var completed: UInt64 = 0
        Log.setLevel(nil)
        while completed < options.seeds && (Instant.now() - startedAt).seconds < options.seconds {
            let seed = options.first + completed
            if let report = options.scenario?(seed) {
                check(report.violation, report.transcript.suffix(options.lines), seed: seed)
                counts.merge(report.counts, uniquingKeysWith: +)
            } else {
                let outcome = Simulation.outcome(ofSeed: seed, hasRevert: options.hasRevert)
                check(outcome.violation, outcome.transcript.suffix(options.lines), seed: seed)
                coverage += outcome.coverage
            }
            completed += 1
            if completed % options.reportEvery == 0 {
                print("\(completed) seeds after \(Int((Instant.now() - startedAt).seconds)) s")
                fflush(nil)
            }
        }
        let seconds = Int((Instant.now() - startedAt).seconds)
        let totals = counts.isEmpty ? "\(coverage)" : counts.map { "\n\($0): \($1)" }.sorted().joined()
        print("\(completed) seeds from \(options.first) on without a violation in \(seconds) s, in all: \(totals)")
        if let violation = HangExcuse.violation(in: counts) {
            print(violation)
            exit(1)
        }
    }

    private static func check(_ violation: String?, _ transcript: ArraySlice<String>, seed: UInt64) {
        guard let violation else { return }
        print(transcript.joined(separator: "\n"))
        print("seed \(seed): \(violation)")
        exit(1)
    }

    private struct Options {
        /// The scenario to run, or nil for the simulator of Raft and its storage.
        var scenario: ((UInt64) -> ScenarioReport)?
        var hasRevert = false
        var first: UInt64 = 1
        var seeds = UInt64.max
        var seconds = Double.infinity
        var lines = 200
        let reportEvery: UInt64 = 1000

        init(_ arguments: ArraySlice<String>) {
            var remaining = arguments
            while let name = remaining.popFirst() {
                let text = remaining.popFirst() ?? ""
                switch (name, UInt64(text)) {
                case ("--scenario", _) where text == "reverts": hasRevert = true
                case ("--scenario", _) where text == "moves": scenario = MoveScenario.run
                case ("--scenario", _) where text == "forwarded-moves": scenario = MoveScenario.runWithForwarding
                case ("--scenario", _) where text == "forwarding": scenario = ForwardingScenario.run
                case ("--scenario", _) where text == "stops": scenario = StopScenario.run(seed:)
                case ("--scenario", _) where text == "needs": scenario = SpreadScenario.runWithNeeds
                case ("--scenario", _) where text == "spread": scenario = { SpreadScenario.run(seed: $0) }
                case ("--scenario", _) where text == "lone": scenario = LoneScenario.run
                case ("--scenario", _) where text == "slowdown": scenario = SlowdownScenario.run
                case ("--scenario", _) where text == "long-lease": scenario = LongLeaseScenario.run(seed:)
                case ("--scenario", _) where text == "step-down": scenario = StepDownScenario.run
                case ("--scenario", _) where text == "uploads": scenario = UploadScenario.run(seed:)
                case ("--scenario", _) where text == "backends": scenario = BackendScenario.run(seed:)
                case ("--first", let number?): first = number
                case ("--seeds", let number?): seeds = number
                case ("--seconds", let number?): seconds = Double(number)
                case ("--lines", let number?): lines = Int(min(number, 1_000_000))
                default:
                    print(
                        "usage: soak [--scenario moves|forwarded-moves|forwarding|stops|spread|needs|lone|slowdown|long-lease"
                            + "|step-down|reverts|backends|uploads] "
                            + "[--first SEED] [--seeds COUNT] [--seconds LIMIT] [--lines OF_TRANSCRIPT]"
                    )
                    exit(2)
                }
            }
        }
    }
}
