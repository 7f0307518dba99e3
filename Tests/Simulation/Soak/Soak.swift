import Glibc
import Posix
import Simulation

/// Runs the simulation for consecutive seeds: `soak [--first SEED] [--seeds COUNT] [--seconds LIMIT]`. At the first
/// violation, it prints a transcript and the seed and exits with status 1. A seed always reproduces the same run.
@main
enum Soak {
    static func main() {
        let options = Options(CommandLine.arguments.dropFirst())
        let startedAt = Instant.now()
        var coverage = SimulationCoverage()
        var completed: UInt64 = 0
        while completed < options.seeds && (Instant.now() - startedAt).seconds < options.seconds {
            let outcome = Simulation.outcome(ofSeed: options.first + completed)
            if let violation = outcome.violation {
                print(outcome.transcript.suffix(options.lines).joined(separator: "\n"))
                print("seed \(outcome.seed): \(violation)")
                exit(1)
            }
            coverage += outcome.coverage
            completed += 1
            if completed % options.reportEvery == 0 {
                print("\(completed) seeds after \(Int((Instant.now() - startedAt).seconds)) s")
                fflush(nil)
            }
        }
        let seconds = Int((Instant.now() - startedAt).seconds)
        print("\(completed) seeds from \(options.first) on without a violation in \(seconds) s, in all: \(coverage)")
    }

    private struct Options {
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
                case ("--first", let number?): first = number
                case ("--seeds", let number?): seeds = number
                case ("--seconds", let number?): seconds = Double(number)
                case ("--lines", let number?): lines = Int(min(number, 1_000_000))
                default:
                    print("usage: soak [--first SEED] [--seeds COUNT] [--seconds LIMIT] [--lines OF_TRANSCRIPT]")
                    exit(2)
                }
            }
        }
    }
}
