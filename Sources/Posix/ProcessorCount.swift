import Glibc

/// Returns the number of online processors that the calling thread may run on, which `taskset`, `CPUAffinity=` and a
/// container's cpuset can restrict.
public func processorCount() -> Int {
    let online = Int(sysconf(Int32(_SC_NPROCESSORS_ONLN)))
    let status = (try? readFile("/proc/thread-self/status", limit: 1 << 16)) ?? []
    return max(1, min(online, allowedProcessorCount(inStatus: String(decoding: status, as: UTF8.self)) ?? online))
}

/// Counts the bits of the affinity mask in the text of /proc/PID/status.
package func allowedProcessorCount(inStatus status: String) -> Int? {
    let label = "Cpus_allowed:"
    let mask = status.split(separator: "\n").first { $0.hasPrefix(label) }?.dropFirst(label.count)
    return mask?.reduce(0) { $0 + ($1.hexDigitValue?.nonzeroBitCount ?? 0) }
}
