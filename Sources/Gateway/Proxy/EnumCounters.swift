import Synchronization

/// One atomic counter for each case of an enum whose raw values are consecutive from 0.
struct EnumCounters<Case: CaseIterable & RawRepresentable<Int>>: ~Copyable, @unchecked Sendable {
    private let counters: UnsafeMutablePointer<Atomic<UInt64>>

    init() {
        counters = .allocate(capacity: Case.allCases.count)
        for enumCase in Case.allCases { (counters + enumCase.rawValue).initialize(to: Atomic(0)) }
    }

    deinit { counters.deallocate() }

    subscript(enumCase: Case) -> UnsafeMutablePointer<Atomic<UInt64>> { counters + enumCase.rawValue }
}
