/// A bump allocator for compiled route data. Everything in it is freed at once with its owner, usually a routing table.
///
/// Consecutive copies are adjacent and equal strings are stored once, because with thousands of routes, CPU cache
/// misses dominate the time of a lookup.
public final class MemoryArena {
    private static let alignment = 16

    private var blocks: [UnsafeMutableRawPointer] = []
    private var free = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var internedStrings: [String: UnsafeRawBufferPointer] = [:]
    private var recentlyShared: [ObjectIdentifier: [(settings: Any, copy: UnsafeRawPointer)]] = [:]
    private let blockSize: Int
    private var objects: [AnyObject] = []

    /// Creates an empty arena.
    ///
    /// - Parameter blockSize: The size of each underlying allocation. It wastes least when it is close to the total
    ///   size of the contents.
    public init(blockSize: Int = 4096) { self.blockSize = blockSize }

    deinit { for block in blocks { block.deallocate() } }

    /// Copies the elements into the arena.
    ///
    /// - Parameter elements: Values of a trivial type, because the arena never releases references.
    public func copy<Element>(_ elements: [Element]) -> UnsafeBufferPointer<Element> {
        precondition(_isPOD(Element.self), "the arena never releases references")
        if elements.isEmpty { return UnsafeBufferPointer(start: nil, count: 0) }
        let address = allocate(elements.count * MemoryLayout<Element>.stride)
        let copy = UnsafeMutableBufferPointer(
            start: address.bindMemory(to: Element.self, capacity: elements.count), count: elements.count)
        _ = copy.initialize(from: elements)
        return UnsafeBufferPointer(copy)
    }

    public func copy<Value>(_ value: Value) -> UnsafePointer<Value> { copy([value]).baseAddress! }

    public func copy(_ text: String) -> UnsafeRawBufferPointer {
        // Strings with different bytes can be equal.
        if let interned = internedStrings[text], interned.elementsEqual(text.utf8) { return interned }
        let copy = UnsafeRawBufferPointer(copy(Array(text.utf8)))
        internedStrings[text] = copy
        return copy
    }

    /// Returns the copy that was recently made from equal settings, or else copies the result of `make`. Routes that
    /// inherit a setting thus share its compiled form. Comparing is cheaper than hashing here, because inherited values
    /// share their storage.
    public func shared<Settings: Equatable, Value>(for settings: Settings, _ make: () -> Value) -> UnsafePointer<Value>
    {
        let recent = recentlyShared[ObjectIdentifier(Value.self)] ?? []
        if let known = recent.first(where: { $0.settings as? Settings == settings }) {
            return known.copy.assumingMemoryBound(to: Value.self)
        }
        let value = copy(make())
        recentlyShared[ObjectIdentifier(Value.self)] = [(settings, UnsafeRawPointer(value))] + recent.prefix(7)
        return value
    }

    /// Keeps `object` alive for as long as the arena.
    public func keep<Object: AnyObject>(_ object: Object) -> Unmanaged<Object> {
        objects.append(object)
        return .passUnretained(object)
    }

    private func allocate(_ size: Int) -> UnsafeMutableRawPointer {
        let size = (size + MemoryArena.alignment - 1) & -MemoryArena.alignment
        if size > free.count {
            let count = max(size, blockSize)
            let block = UnsafeMutableRawPointer.allocate(byteCount: count, alignment: MemoryArena.alignment)
            blocks.append(block)
            free = UnsafeMutableRawBufferPointer(start: block, count: count)
        }
        defer { free = UnsafeMutableRawBufferPointer(rebasing: free[size...]) }
        return free.baseAddress!
    }
}
