import Glibc

/// The fields that both ends of a connection remember, the newest first (RFC 7541 section 2.3.2). Each lies in one piece. A
/// connection that has said little holds little memory.
struct FieldMemory {
    /// As long as nobody says otherwise, RFC 9113 section 6.5.2. The gateway neither allows nor uses more.
    static let standardLimit = 4096
    /// What a field counts beside its text.
    private static let overhead = 32
    /// So many empty fields fit.
    private static let ring = standardLimit / overhead
    private static func place(_ number: Int) -> Int { number & (ring - 1) }

    struct Entry: BitwiseCopyable {
        fileprivate var start: UInt16
        fileprivate var nameCount: UInt16
        fileprivate var valueCount: UInt16
        /// Of whoever remembers it.
        var note: UInt16

        fileprivate var count: Int { Int(nameCount) + Int(valueCount) }
    }

    private var entries: UnsafeMutablePointer<Entry>?
    private var text: UnsafeMutableRawPointer?
    private var textCapacity = 0
    private var textEnd = 0
    /// Where in the ring the newest one is.
    private var newest = 0
    private(set) var count = 0
    /// As the limit counts them.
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

    /// By age: 0 is the newest one.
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

    /// How old the field at a place of the ring is; nil when it is forgotten.
    @inline(__always)
    func age(at place: Int) -> Int? {
        let age = Self.place(newest - place)
        return age < count ? age : nil
    }

    /// Whether a field of that size would be remembered.
    @inline(__always)
    func hasRoom(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        name.count + value.count + Self.overhead <= limit
    }

    /// Remembers a field, for which older ones may be forgotten. One that is too long leaves none.
    /// - Returns: its place in the ring.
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

    /// Room for a text behind the newest one. The texts move to the front when the end is reached, and to twice as much memory where
    /// they fill more than half of it.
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
        guard let target else { preconditionFailure("the first text gets memory") }
        if held > 0, let text { memmove(target, text + start, held) }
        if let text, text != target { text.deallocate() }
        text = target
        for age in 0..<count { entries?[Self.place(newest - age)].start -= UInt16(start) }
        textEnd = held
        return target + held
    }
}
