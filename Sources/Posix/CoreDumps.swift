import CLinux
import Glibc

/// Keeps the memory of this process and its children out of core dumps. Unlike PR_SET_DUMPABLE, this leaves debuggers,
/// profilers and pidfd_getfd(2) working.
public func disableCoreDumps() {
    // If core_pattern names a program, the kernel ignores every limit except 1. A hard limit of 0 makes this call fail.
    var limit = rlimit(rlim_cur: 1, rlim_max: 1)
    _ = setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
    // A dump that is still written then holds no memory.
    guard let filter = fopen("/proc/self/coredump_filter", "we") else { return }
    fputs("0", filter)
    fclose(filter)
}
