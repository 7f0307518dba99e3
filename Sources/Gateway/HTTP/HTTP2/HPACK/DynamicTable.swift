import Glibc

/// The HPACK dynamic table (RFC 7541 section 2.3.2), indexed from the newest entry. Each entry is stored contiguously.
/// Storage grows on demand, so a connection with little traffic uses little memory.
struct DynamicTable {
    /// The initial value of SETTINGS_HEADER_TABLE_SIZE (RFC 9113 section 6.5.2). The gateway neither allows nor uses a
    /// larger table.
    static let defaultMaxSize = 4096
    /// The bytes that an entry counts towards the table size in addition to its name and value (RFC 7541 section 4.1).
    private static let entryOverhead = 32
    /// The maximum number of entries, which is reached if all names and values are empty.
    private static let ringCapacity = defaultMaxSize / entryOverhead
    private static func wrap(_ number: Int) -> Int { number & (ringCapacity - 1) }

    struct Entry: BitwiseCopyable {
        fileprivate var start: UInt16
        fileprivate var nameLength: UInt16
        fileprivate var valueLength: UInt16
        /// Opaque data that the table's owner stores with the entry. The decoder caches the field's role and validity
        /// here.
        var tag: UInt16

        fileprivate var count: Int { Int(nameLength) + Int(valueLength) }
    }

    private var entries: UnsafeMutablePointer<Entry>?
    private var storage: UnsafeMutableRawPointer?
    private var storageCapacity = 0
    private var storageEnd = 0
    /// The ring index of the newest entry.
    private var newest = 0
    private(set) var count = 0
    /// The table size as HPACK counts it: names, values and the overhead of each entry.
    private var size = 0
    private(set) var maxSize = defaultMaxSize

    func deallocate() {
        entries?.deallocate()
        storage?.deallocate()
    }

    mutating func setMaxSize(_ maxSize: Int) {
        self.maxSize = maxSize
        evict(to: maxSize)
    }

    private mutating func evict(to size: Int) {
        guard let entries else { return }
        while count > 0, self.size > size {
            self.size -= entries[Self.wrap(newest - count + 1)].count + Self.entryOverhead
            count -= 1
        }
        if count == 0 { storageEnd = 0 }
    }

    /// Returns the entry with the given age, where 0 is the newest entry.
    @inline(__always)
    subscript(age: Int) -> (name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, tag: UInt16) {
        guard let entries, let storage, age < count else { return (.empty, .empty, 0) }
        let entry = entries[Self.wrap(newest - age)]
        let name = UnsafeRawPointer(storage + Int(entry.start))
        return (
            UnsafeRawBufferPointer(start: name, count: Int(entry.nameLength)),
            UnsafeRawBufferPointer(start: name + Int(entry.nameLength), count: Int(entry.valueLength)), entry.tag
        )
    }

    /// Returns the age of the entry at a ring index, or nil if that entry has been evicted.
    @inline(__always)
    func age(at ringIndex: Int) -> Int? {
        let age = Self.wrap(newest - ringIndex)
        return age < count ? age : nil
    }

    @inline(__always)
    func fits(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        name.count + value.count + Self.entryOverhead <= maxSize
    }

    /// Adds a field, evicting the oldest entries as needed. A field that is larger than the table empties the table
    /// instead.
    ///
    /// - Returns: The ring index of the newest entry.
    @discardableResult
    mutating func insert(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, tag: UInt16) -> Int {
        guard fits(name, value) else {
            evict(to: 0)
            return newest
        }
        let length = name.count + value.count
        evict(to: maxSize - length - Self.entryOverhead)
        let target = reserve(length)
        let entries = self.entries ?? .allocate(capacity: Self.ringCapacity)
        self.entries = entries
        newest = Self.wrap(newest + 1)
        entries[newest] = Entry(
            start: UInt16(storageEnd), nameLength: UInt16(name.count), valueLength: UInt16(value.count), tag: tag)
        if let source = name.baseAddress { target.copyMemory(from: source, byteCount: name.count) }
        if let source = value.baseAddress { (target + name.count).copyMemory(from: source, byteCount: value.count) }
        storageEnd += length
        size += length + Self.entryOverhead
        count += 1
        return newest
    }

    /// Returns space for `length` bytes after the newest entry. At the end of the storage, the live entries are moved
    /// to the front, and the storage is doubled if they would fill more than half of it.
    private mutating func reserve(_ length: Int) -> UnsafeMutableRawPointer {
        if let storage, storageEnd + length <= storageCapacity { return storage + storageEnd }
        let liveBytes = size - count * Self.entryOverhead
        let start = storageEnd - liveBytes
        var target = storage
        if storage == nil || 2 * (liveBytes + length) > storageCapacity {
            storageCapacity = max(512, 2 * storageCapacity)
            while storageCapacity < 2 * (liveBytes + length) { storageCapacity *= 2 }
            target = .allocate(byteCount: storageCapacity, alignment: 8)
        }
        guard let target else { preconditionFailure("storage is allocated for the first entry") }
        if liveBytes > 0, let storage { memmove(target, storage + start, liveBytes) }
        if let storage, storage != target { storage.deallocate() }
        storage = target
        for age in 0..<count { entries?[Self.wrap(newest - age)].start -= UInt16(start) }
        storageEnd = liveBytes
        return target + liveBytes
    }
}
