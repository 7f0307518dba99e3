import Model
import Node
import Posix
import Testing

struct RecentCrashesTests {
    private let file = """
        360000000 the guard crashed with SIGSEGV in thread log; pid 1
        363600000 the gateway crashed with SIGILL in thread control; pid 2
        """

    private func problem(atHour hour: Int) -> ClusterProblem? {
        RecentCrashes(among: CrashReport.parse(file: Array(file.utf8)), at: WallTime(secondsSince1970: hour * 3600))
            .problem(file: "/my data/crashes")
    }

    @Test func warnsOfEachCrashForADay() {
        let last = "the gateway crashed with SIGILL in thread control"
        #expect(problem(atHour: 123)?.summary == "\(last) at 1970-01-05T05:00:00.000Z, the last of 2 crashes")
        #expect(problem(atHour: 124)?.summary == last)
        #expect(problem(atHour: 124)?.command == "sudo cat '/my data/crashes'")
        #expect(problem(atHour: 125) == nil)
    }

    @Test(arguments: [(599, true), (600, false)])
    func threeCrashesInTenMinutesAreALoop(seconds: Int, isLoop: Bool) {
        let lines = (0..<3).map { number in "36000\(number)000 the gateway crashed with SIGILL; pid \(number + 1)\n" }
        let now = WallTime(secondsSince1970: 360_000 + seconds)
        let recent = RecentCrashes(among: CrashReport.parse(file: Array(lines.joined().utf8)), at: now)
        #expect((recent.loopProblem(file: "crashes", at: now) != nil) == isLoop)
    }

    @Test func aClockThatWasFarAheadLeavesNoLastingWarning() {
        #expect(problem(atHour: 1) == nil)
    }
}
