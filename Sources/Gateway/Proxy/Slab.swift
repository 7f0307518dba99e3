/// An index into a `Slab`. Each kind of element has its own index type, so that the compiler rejects an index into the
/// wrong slab.
package protocol SlabIndex: Hashable, Sendable {
    var index: UInt32 { get }
    init(_ index: UInt32)
}

/// A fixed-capacity pool of trivial structs with stable addresses. Freed slots are reused in LIFO order.
///
/// Address space is reserved for the full capacity, but memory is only touched up to the high-water mark.
package struct Slab<Element, Index: SlabIndex>: ~Copyable {
    // The first stored property must be a pointer. For `slab[slot].pointee.x = y`, the thread sanitizer of Swift 6.3
    // treats it as the slab's address, which fails for an integer (swiftlang/swift#86265).
    private let elements: UnsafeMutablePointer<Element>
    package let firstIndex: UInt32
    package let capacity: Int
    package private(set) var count = 0
    private let free: UnsafeMutablePointer<UInt32>
    private var freeCount = 0
    private var highWaterMark = 0

    /// Creates a slab whose slots are numbered from `firstIndex`, so that several slabs can share the index space of
    /// one engine.
    package init(firstIndex: UInt32, capacity: Int) {
        precondition(_isPOD(Element.self), "elements are dropped without being deinitialised")
        precondition(capacity > 0 && capacity < Int(UInt32.max) - Int(firstIndex), "slab capacity out of range")
        self.firstIndex = firstIndex
        self.capacity = capacity
        elements = .allocate(capacity: capacity)
        free = .allocate(capacity: capacity)
    }

    deinit {
        elements.deallocate()
        free.deallocate()
    }

    @inline(__always)
    package func contains(_ slot: Index) -> Bool {
        slot.index >= firstIndex && slot.index - firstIndex < UInt32(capacity)
    }

    /// Stores `element` in a free slot and returns its index, or nil if the slab is full.
    package mutating func insert(_ element: Element) -> Index? {
        let offset: Int
        if freeCount > 0 {
            freeCount -= 1
            offset = Int(free[freeCount])
        } else if highWaterMark < capacity {
            offset = highWaterMark
            highWaterMark += 1
        } else {
            return nil
        }
        count += 1
        (elements + offset).initialize(to: element)
        return Index(firstIndex + UInt32(offset))
    }

    package mutating func remove(_ slot: Index) {
        (free + freeCount).initialize(to: slot.index - firstIndex)
        freeCount += 1
        count -= 1
    }

    @inline(__always)
    package subscript(slot: Index) -> UnsafeMutablePointer<Element> {
        precondition(contains(slot), "the slot belongs to another slab")
        return elements + Int(slot.index &- firstIndex)
    }

    /// The indices of all slots that have ever been used, including those that are free again.
    package var touchedSlots: Range<UInt32> { firstIndex..<(firstIndex + UInt32(highWaterMark)) }
}
