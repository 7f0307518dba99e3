/// The memory and processor time that this process may use, according to the machine and its control groups.
package struct MachineResources: Equatable, Sendable {
    /// Nil if neither /proc nor a control group says.
    package let memoryBytes: Int?
    /// The CPU quota in processors, or nil if there is none.
    package let processorQuota: Double?

    package static var current: MachineResources {
        MachineResources { path in (try? readFile(path, limit: 1 << 16)).map { String(decoding: $0, as: UTF8.self) } }
    }

    /// - Parameter read: Returns the text of a file, or nil if it cannot be read.
    package init(reading read: (String) -> String?) {
        func numbers(in path: String) -> [Int] {
            (read(path) ?? "").split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        }
        let membership: String = read("/proc/self/cgroup") ?? ""
        let unified: [String] = Self.groups(of: "", in: membership)

        var limits: [Int] = numbers(in: "/proc/meminfo").prefix(1).map { kibibytes in kibibytes << 10 }
        limits += unified.flatMap { numbers(in: "\($0)/memory.max") + numbers(in: "\($0)/memory.high") }
        for group in Self.groups(of: "memory", in: membership) {
            limits += numbers(in: "\(group)/memory.limit_in_bytes")
            // This limit includes the ancestors that a container cannot see.
            let words: [Substring] = (read("\(group)/memory.stat") ?? "").split(whereSeparator: \.isWhitespace)
            limits += words.drop { $0 != "hierarchical_memory_limit" }.prefix(2).compactMap { Int($0) }
        }
        memoryBytes = limits.min()

        var quotas: [[Int]] = unified.map { numbers(in: "\($0)/cpu.max") }
        quotas += Self.groups(of: "cpu", in: membership).map { group in
            numbers(in: "\(group)/cpu.cfs_quota_us") + numbers(in: "\(group)/cpu.cfs_period_us")
        }
        let limited: [[Int]] = quotas.filter { quota in quota.count == 2 && quota.allSatisfy { $0 > 0 } }
        processorQuota = limited.map { Double($0[0]) / Double($0[1]) }.min()
    }

    /// Returns the directories of the process's group and of its ancestors, whose limits apply too. In a container,
    /// only the root may exist.
    ///
    /// - Parameter controller: A controller of cgroup version 1, or the empty string for version 2.
    private static func groups(of controller: Substring, in membership: String) -> [String] {
        var directory: String = controller.isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/\(controller)"
        var directories: [String] = [directory]
        for line in membership.split(separator: "\n") {
            let fields: [Substring] = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3,
                fields[1].split(separator: ",", omittingEmptySubsequences: false).contains(controller)
            else { continue }
            for name in fields[2].split(separator: "/") {
                directory += "/\(name)"
                directories.append(directory)
            }
        }
        return directories
    }
}
