import Posix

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
    /// For each touched slot, either `live` or the offset of the next free slot.
    private let links: UnsafeMutablePointer<UInt32>
    /// The head of the free list, which ends with the first untouched slot.
    private var firstFree: UInt32 = 0
    private var highWaterMark: UInt32 = 0
    private static var live: UInt32 { .max }

    /// Creates a slab whose slots are numbered from `firstIndex`, so that several slabs can share the index space of
    /// one engine.
    package init(firstIndex: UInt32, capacity: Int) {
        precondition(_isPOD(Element.self), "elements are dropped without being deinitialised")
        precondition(capacity > 0 && capacity < Int(UInt32.max) - Int(firstIndex), "slab capacity out of range")
        self.firstIndex = firstIndex
        self.capacity = capacity
        elements = .allocate(capacity: capacity)
        links = .allocate(capacity: capacity)
    }

    deinit {
        elements.deallocate()
        links.deallocate()
    }

    @inline(__always)
    package func contains(_ slot: Index) -> Bool {
        slot.index >= firstIndex && slot.index - firstIndex < UInt32(capacity)
    }

    /// Whether the slot holds an element. Code that may have a stale slot must ask before it uses the subscript.
    package func isLive(_ slot: Index) -> Bool {
        let offset = slot.index &- firstIndex
        return offset < highWaterMark && links[Int(offset)] == Self.live
    }

    /// Stores `element` in a free slot and returns its index, or nil if the slab is full.
    package mutating func insert(_ element: Element) -> Index? {
        guard count < capacity else { return nil }
        let offset = firstFree
        if offset == highWaterMark {
            highWaterMark += 1
            firstFree = highWaterMark
        } else {
            firstFree = links[Int(offset)]
        }
        links[Int(offset)] = Self.live
        count += 1
        (elements + Int(offset)).initialize(to: element)
        prefetch(whole: elements + Int(firstFree))
        return Index(firstIndex + offset)
    }

    package mutating func remove(_ slot: Index) {
        assertInvariant(isLive(slot), "double free of a slot")
        let offset = slot.index - firstIndex
        links[Int(offset)] = firstFree
        firstFree = offset
        count -= 1
    }

    @inline(__always)
    package subscript(slot: Index) -> UnsafeMutablePointer<Element> {
        precondition(contains(slot), "the slot belongs to another slab")
        // Only unoptimized builds check this, because `assertInvariant` would be inlined in thousands of places.
        assert(isLive(slot), "access to a free slot")
        return elements + Int(slot.index &- firstIndex)
    }

    /// The indices of all slots that have ever been used, including those that are free again.
    package var touchedSlots: Range<UInt32> { firstIndex..<(firstIndex + highWaterMark) }

    /// The slots that hold an element. A slot that is freed before the iteration reaches it is left out.
    package var liveSlots: LiveSlots { LiveSlots(links: links, firstIndex: firstIndex, offsets: 0..<highWaterMark) }

    package struct LiveSlots: Sequence, IteratorProtocol {
        package typealias Element = Index

        fileprivate let links: UnsafeMutablePointer<UInt32>
        fileprivate let firstIndex: UInt32
        fileprivate var offsets: Range<UInt32>

        package mutating func next() -> Index? {
            while let offset = offsets.popFirst() {
                if links[Int(offset)] == Slab.live { return Index(firstIndex + offset) }
            }
            return nil
        }
    }
}
