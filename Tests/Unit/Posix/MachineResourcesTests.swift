import Glibc
import Posix
import Testing

@Suite struct MachineResourcesTests {
    private func read(_ membership: String, _ groups: [String: String]) -> MachineResources {
        var files = ["/proc/meminfo": "MemTotal:  8000 kB\nMemFree:  1 kB\n", "/proc/self/cgroup": membership]
        for (path, text) in groups { files["/sys/fs/cgroup/" + path] = text + "\n" }
        return MachineResources { files[$0] }
    }

    @Test func machineWithoutLimits() {
        let resources = read("0::/a\n", ["a/memory.max": "max", "a/cpu.max": "max 100000"])
        #expect(resources.memoryBytes == 8_192_000 && resources.processorQuota == nil)
    }

    @Test func limitsOfAncestorsApply() {
        let resources = read(
            "0::/a/b\n", ["a/memory.high": "1000", "a/b/memory.max": "2000", "a/cpu.max": "150000 100000"])
        #expect(resources.memoryBytes == 1000 && resources.processorQuota == 1.5)
    }

    @Test(arguments: [("50000", 0.5), ("-1", nil)] as [(String, Double?)])
    func containerWithVersionOneSeesOnlyTheRoot(quota: String, expected: Double?) {
        let resources = read(
            "4:memory:/docker/1\n2:cpu,cpuacct:/docker/1\n",
            ["memory/memory.limit_in_bytes": "3000", "cpu/cpu.cfs_quota_us": quota, "cpu/cpu.cfs_period_us": "100000"])
        #expect(resources.memoryBytes == 3000 && resources.processorQuota == expected)
    }

    @Test func versionOneReportsTheLimitOfAHiddenAncestor() {
        let statistics = "cache 1\nhierarchical_memory_limit 3000\nhierarchical_memsw_limit 2\ntotal_cache 1"
        let resources = read(
            "4:memory:/pod/1\n",
            ["memory/memory.limit_in_bytes": "9223372036854771712", "memory/memory.stat": statistics])
        #expect(resources.memoryBytes == 3000)
    }

    @Test func gaugesReadThisMachine() {
        #expect(MemoryGauge.resident().bytes ?? 0 > 1 << 20)
        #expect(MemoryGauge.machineSockets().bytes != nil)
    }

    @Test func tcpLimitIsTheLastNumberOfTheSetting() {
        let limit = TCPMemoryLimit.reader()()
        let setting = (try? readFile("/proc/sys/net/ipv4/tcp_mem", limit: 256)) ?? []
        if let pages = String(decoding: setting, as: UTF8.self).split(whereSeparator: \.isWhitespace).last {
            #expect(limit == .known(bytes: (Int(pages) ?? 0) * Int(getpagesize())))
            #expect(limit.usedBytes(ofMachine: 2, ofProcess: 1) == 2)
        } else {
            #expect(limit.bytes > 1 << 20 && limit.usedBytes(ofMachine: 2, ofProcess: 1) == 1)
        }
    }
}
