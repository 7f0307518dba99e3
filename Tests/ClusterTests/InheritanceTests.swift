import Glibc
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// What whoever starts the program has left it.
    @Suite struct InheritanceTests {
        @Test func closedDescriptorsAndIgnoredSignalsDoNotStay() throws {
            let address = freeAddress()
            let start = "trap '' CHLD USR1 HUP; exec \"$0\" demo-backend --listen \(address) --name a <&- 2>&-"
            let process = try ChildProcess("/bin/sh", ["-c", start, TestCluster.binary])
            defer {
                process.signal(SIGKILL)
                _ = process.wait()
            }
            try #require(eventually { try? BlockingClient.get(address) }?.status == 200)
            for descriptor in [0, 2] {
                var (opened, null) = (stat(), stat())
                #expect(stat("/proc/\(process.pid)/fd/\(descriptor)", &opened) == 0 && stat("/dev/null", &null) == 0)
                #expect(opened.st_rdev == null.st_rdev)
            }
            let status = String(decoding: try readFile("/proc/\(process.pid)/status", limit: 1 << 16), as: UTF8.self)
            let digits = try #require(status.firstMatch(of: /SigIgn:\s*([0-9a-f]+)/)).output.1
            let ignored = try #require(UInt64(digits, radix: 16))
            func isIgnored(_ signal: Int32) -> Bool { ignored & 1 << (signal - 1) != 0 }
            #expect(!isIgnored(SIGCHLD) && !isIgnored(SIGUSR1))
            #expect(isIgnored(SIGHUP), "as nohup(1) wants it")
        }
    }
}
