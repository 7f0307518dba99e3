import Synchronization

/// Counts the PROXY headers that a worker accepted and refused. Only the worker's thread writes; any thread may read.
struct IntroductionCounters: ~Copyable {
    let accepted = Atomic<UInt64>(0)
    let refused = CaseCounters<ProxyHeaderFault>()
}
