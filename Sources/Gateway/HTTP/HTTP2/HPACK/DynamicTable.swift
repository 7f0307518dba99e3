import Glibc

/// The HPACK dynamic table (RFC 7541 section 2.3.2), indexed from the newest entry. Each entry is stored contiguously.
/// Storage grows on demand, so a connection with little traffic uses little memory.
struct DynamicTable {
    /// The initial value of SETTINGS_HEADER_TABLE_SIZE (RFC 9113 section 6.5.2). The gateway neither allows nor uses a
    /// larger table.
    static let standardLimit = 4096
    /// The bytes that an entry counts towards the table size in addition to its name and value (RFC 7541 section 4.1).
    private static let overhead = 32
    /// The maximum number of entries, which is reached if all names and values are empty.
    private static let ring = standardLimit / overhead
    private static func place(_ number: Int) -> Int { number & (ring - 1) }

    struct Entry: BitwiseCopyable {
        fileprivate var start: UInt16
        fileprivate var nameCount: UInt16
        fileprivate var valueCount: UInt16
        /// Opaque data that the table's owner stores with the entry. The decoder caches the field's role and validity
        /// here.
        var note: UInt16

        fileprivate var count: Int { Int(nameCount) + Int(valueCount) }
    }

    private var entries: UnsafeMutablePointer<Entry>?
    private var text: UnsafeMutableRawPointer?
    private var textCapacity = 0
    private var textEnd = 0
    /// The ring index of the newest entry.
    private var newest = 0
    private(set) var count = 0
    /// The table size as HPACK counts it: names, values and the overhead of each entry.
    private var size = 0
    private(set) var limit = standardLimit

    func deallocate() {
        entries?.deallocate()
        text?.deallocate()
    }

    mutating func setLimit(_ limit: Int) {
        self.limit = limit
        shrink(to: limit)
    }

    private mutating func shrink(to size: Int) {
        guard let entries else { return }
        while count > 0, self.size > size {
            self.size -= entries[Self.place(newest - count + 1)].count + Self.overhead
            count -= 1
        }
        if count == 0 { textEnd = 0 }
    }

    /// Returns the entry with the given age, where 0 is the newest entry.
    @inline(__always)
    subscript(age: Int) -> (name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, note: UInt16) {
        guard let entries, let text, age < count else { return (.empty, .empty, 0) }
        let entry = entries[Self.place(newest - age)]
        let name = UnsafeRawPointer(text + Int(entry.start))
        return (
            UnsafeRawBufferPointer(start: name, count: Int(entry.nameCount)),
            UnsafeRawBufferPointer(start: name + Int(entry.nameCount), count: Int(entry.valueCount)), entry.note
        )
    }

    /// Returns the age of the entry at a ring index, or nil if that entry has been evicted.
    @inline(__always)
    func age(at place: Int) -> Int? {
        let age = Self.place(newest - place)
        return age < count ? age : nil
    }

    @inline(__always)
    func hasRoom(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        name.count + value.count + Self.overhead <= limit
    }

    /// Adds a field, evicting the oldest entries as needed. A field that is larger than the table empties the table
    /// instead.
    ///
    /// - Returns: The ring index of the newest entry.
    @discardableResult
    mutating func insert(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, note: UInt16) -> Int {
        guard hasRoom(name, value) else {
            shrink(to: 0)
            return newest
        }
        let length = name.count + value.count
        shrink(to: limit - length - Self.overhead)
        let target = makeRoom(length)
        let entries = self.entries ?? .allocate(capacity: Self.ring)
        self.entries = entries
        newest = Self.place(newest + 1)
        entries[newest] = Entry(
            start: UInt16(textEnd), nameCount: UInt16(name.count), valueCount: UInt16(value.count), note: note)
        if let source = name.baseAddress { target.copyMemory(from: source, byteCount: name.count) }
        if let source = value.baseAddress { (target + name.count).copyMemory(from: source, byteCount: value.count) }
        textEnd += length
        size += length + Self.overhead
        count += 1
        return newest
    }

    /// Returns space for `length` bytes after the newest entry. At the end of the storage, the live entries are moved
    /// to the front, and the storage is doubled if they would fill more than half of it.
    private mutating func makeRoom(_ length: Int) -> UnsafeMutableRawPointer {
        if let text, textEnd + length <= textCapacity { return text + textEnd }
        let held = size - count * Self.overhead
        let start = textEnd - held
        var target = text
        if text == nil || 2 * (held + length) > textCapacity {
            textCapacity = max(512, 2 * textCapacity)
            while textCapacity < 2 * (held + length) { textCapacity *= 2 }
            target = .allocate(byteCount: textCapacity, alignment: 8)
        }
        guard let target else { preconditionFailure("storage is allocated for the first entry") }
        if held > 0, let text { memmove(target, text + start, held) }
        if let text, text != target { text.deallocate() }
        text = target
        for age in 0..<count { entries?[Self.place(newest - age)].start -= UInt16(start) }
        textEnd = held
        return target + held
    }
}
