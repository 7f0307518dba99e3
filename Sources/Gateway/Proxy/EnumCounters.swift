import Synchronization

/// One atomic counter for each case of an enum whose raw values are consecutive from 0.
struct EnumCounters<Case: CaseIterable & RawRepresentable<Int>>: ~Copyable, @unchecked Sendable {
    private let counters = UnsafeMutablePointer.allocateCounters(Case.allCases.count)

    deinit { counters.deallocate() }

    subscript(enumCase: Case) -> UnsafeMutablePointer<Atomic<UInt64>> { counters + enumCase.rawValue }
}

extension UnsafeMutablePointer<Atomic<UInt64>> {
    /// Allocates counters that are zero and start on a cache line. They need no more than `deallocate`.
    static func allocateCounters(_ count: Int, alignment: Int = 64) -> Self {
        let memory = UnsafeMutableRawPointer.allocate(
            byteCount: count * MemoryLayout<UInt64>.stride, alignment: alignment)
        let counters = memory.bindMemory(to: Atomic<UInt64>.self, capacity: count)
        for index in 0..<count { (counters + index).initialize(to: Atomic(0)) }
        return counters
    }
}
