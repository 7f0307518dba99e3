/// The fields of one message, collected for HPACK encoding. Names and values are referenced, not copied.
public struct HTTP2FieldList {
    package struct Field {
        var name: UnsafeRawBufferPointer
        package var value: UnsafeRawBufferPointer
    }

    private var storage = UnsafeMutableBufferPointer<Field>.allocate(capacity: 256)
    package private(set) var count = 0
    private var textBytes = 0

    public init() {}

    public func deallocate() { storage.deallocate() }

    @inline(__always)
    package subscript(index: Int) -> Field { storage[index] }

    public var maxEncodedSize: Int { textBytes + (count + 1) * HPACKEncoder.maxOverhead }

    /// The size that SETTINGS_MAX_HEADER_LIST_SIZE limits (RFC 9113 section 6.5.2).
    public var headerListSize: Int { textBytes + count * Self.fieldOverhead }
    static let fieldOverhead = 32

    @inline(__always)
    public mutating func clear() { (count, textBytes) = (0, 0) }

    @inline(__always)
    public mutating func add(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        if count == storage.count { grow() }
        (storage.baseAddress! + count).initialize(to: Field(name: name, value: value))
        count &+= 1
        textBytes &+= name.count &+ value.count
    }

    @inline(__always)
    mutating func add(_ name: StaticString, _ value: UnsafeRawBufferPointer) {
        add(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount), value)
    }

    mutating func add(_ name: StaticString, _ value: StaticString) {
        add(name, UnsafeRawBufferPointer(start: value.utf8Start, count: value.utf8CodeUnitCount))
    }

    mutating func setValue(_ value: UnsafeRawBufferPointer, at index: Int) {
        precondition(index < count, "the field must have been added already")
        textBytes += value.count - storage[index].value.count
        storage[index].value = value
    }

    mutating func setValue(_ value: StaticString, at index: Int) {
        setValue(UnsafeRawBufferPointer(start: value.utf8Start, count: value.utf8CodeUnitCount), at: index)
    }

    mutating func insert(_ name: StaticString, _ value: StaticString, at index: Int) {
        add(name, value)
        for position in stride(from: count - 1, to: index, by: -1) { storage.swapAt(position, position - 1) }
    }

    mutating func removeAll(named isRemoved: (UnsafeRawBufferPointer) -> Bool) {
        let oldCount = count
        clear()
        for index in 0..<oldCount where !isRemoved(storage[index].name) {
            add(storage[index].name, storage[index].value)
        }
    }

    private mutating func grow() {
        let larger = UnsafeMutableBufferPointer<Field>.allocate(capacity: 2 * storage.count)
        _ = larger.update(fromContentsOf: storage)
        storage.deallocate()
        storage = larger
    }
}
