import HTTP
import Synchronization

/// Counts the PROXY headers that a worker accepted and refused. Only the worker's thread writes; any thread may read.
struct ProxyHeaderCounters: ~Copyable {
    let accepted = Atomic<UInt64>(0)
    let refused = EnumCounters<ProxyHeaderError>()
}
