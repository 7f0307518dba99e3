import Glibc
import Posix
import Testing

struct CrashHandlerTests {
    @Test func reportsATrapAndRaisesItsSignalAgain() async throws {
        let result = try await #require(processExitsWith: .signal(SIGILL), observing: [\.standardErrorContent]) {
            try crashInThread { _ = Int.max + Int(getpid()) }
        }
        let report = try #require(reports(in: result).first)
        #expect(report.contains(/with SIGILL in thread a_name; pid \d+, version 1.2.3, build ID \w+, backtrace 0x/))
    }

    @Test func reportsAStackOverflow() async throws {
        let result = try await #require(processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]) {
            try crashInThread { _ = recurse(depth: .max) }
        }
        #expect(reports(in: result).first?.contains(/SIGSEGV .* backtrace( \S+){32}$/) == true)
    }

    @Test func findsTheCallerOfALibraryThatAborts() async throws {
        let result = try await #require(processExitsWith: .signal(SIGABRT), observing: [\.standardErrorContent]) {
            try crashInThread { abort() }
        }
        #expect(reports(in: result).first?.contains(/SIGABRT in .* libc.so.6\+0x\w+ 0x/) == true)
    }

    @Test func survivesAJumpToDataAndWithholdsIt() async throws {
        let result = try await #require(processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]) {
            try crashInThread { unsafeBitCast(0x5ec2_e75e_c2e7, to: (@convention(c) () -> Void).self)() }
        }
        #expect(reports(in: result).map { $0.contains("5ec2e75e") } == [false])
    }

    @Test func reportsTheThreadThatIsInAnEndlessLoop() async throws {
        let result = try await #require(processExitsWith: .signal(SIGABRT), observing: [\.standardErrorContent]) {
            _ = try Thread(name: "checker") {
                for _ in 1...6000 {
                    LoopWatchdog.checkAll()
                    usleep(10_000)
                }
                _exit(0)
            }
            try crashInThread {
                _ = LoopWatchdog(limit: .milliseconds(50))
                while true {}
            }
        }
        #expect(reports(in: result).first?.contains("SIGABRT in thread a_name") == true)
    }

    private func reports(in result: ExitTest.Result) -> [Substring] {
        String(decoding: result.standardErrorContent, as: UTF8.self).split(separator: "\n")
            .filter { $0.contains("error crash: the gateway crashed") }
    }
}

private func crashInThread(_ crash: @escaping @Sendable () -> Void) throws {
    // The test runner's threads block most signals.
    InheritedProcessCleanup.reset()
    CrashHandler.installInGateway(version: "1.2.3", file: "")
    try Thread(name: "a\"name", crash).join()
}

private func recurse(depth: Int) -> Int { depth == 0 ? 0 : recurse(depth: depth - 1) + 1 }

struct SpinDetectorTests {
    private func isSpinning(cpuSeconds: some Sequence<UInt64>, progressAt progress: UInt64? = nil) -> Bool {
        var detector = SpinDetector(limit: .seconds(10))
        for seconds in cpuSeconds { detector.sample(cpuTime: .seconds(seconds), hasProgressed: seconds == progress) }
        return detector.isSpinning
    }

    @Test func countsProcessorTimeSinceTheLastTurn() {
        #expect(!isSpinning(cpuSeconds: 1...14, progressAt: 5))
        #expect(isSpinning(cpuSeconds: 1...15, progressAt: 5))
    }

    @Test func ignoresAnIdleThreadAndOneLongPause() {
        #expect(!isSpinning(cpuSeconds: repeatElement(1, count: 100)))
        #expect(!isSpinning(cpuSeconds: [1, 3600, 3601]))
    }
}

struct CrashReportTests {
    private let line = "1700000000123 the guard crashed with SIGILL in thread log; pid 7, backtrace 0x12\n"

    @Test func readsALineAmongDamagedOnes() throws {
        let reports = CrashReport.parse(file: Array("a note\n-\(line)\0\0\0\(line)17 the gateway cra".utf8))
        try #require(reports.count == 1)
        #expect(reports[0].at.description == "2023-11-14T22:13:20.123Z")
        #expect(reports[0].process == .guard)
        #expect(reports[0].summary == "the guard crashed with SIGILL in thread log")
        #expect(reports[0].details == "pid 7, backtrace 0x12")
    }

    @Test func anyInsertedBytesLeaveTheNextLineReadable() {
        let bytes = Array(line.utf8)
        for position in bytes.indices {
            for byte in UInt8.min...UInt8.max where byte < 64 || byte.isMultiple(of: 16) {
                var file = bytes + bytes
                file.insert(contentsOf: repeatElement(byte, count: 1 + position % 6), at: position)
                let reports = CrashReport.parse(file: file)
                #expect(reports.last?.details == "pid 7, backtrace 0x12")
                #expect(reports.allSatisfy { $0.at.day.count == 10 })
            }
        }
    }
}
