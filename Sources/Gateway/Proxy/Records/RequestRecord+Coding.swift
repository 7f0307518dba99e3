import HTTP

/// The form in which a record waits in a `RecordRing`. It never leaves the process, so values are copied as they are.
extension RequestRecord {
    static let maxEncodedBytes = 8 << 10
    private static let maxNameBytes = 256

    /// Writes the record into `buffer`, which has `maxEncodedBytes`, and returns the bytes used.
    func encoded(into buffer: UnsafeMutableRawBufferPointer) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(buffer)
        withUnsafeBytes(of: facts) { output.write($0) }
        Self.write(UnsafeRawBufferPointer(otherAttempts), to: &output)
        Self.write(id, to: &output)
        Self.write(method, to: &output)
        Self.write(host, to: &output)
        Self.write(path, to: &output)
        Self.write(query, to: &output)
        Self.write(route, limit: Self.maxNameBytes, to: &output)
        Self.write(upstream, limit: Self.maxNameBytes, to: &output)
        Self.write(consumer, limit: Self.maxNameBytes, to: &output)
        Self.write(note, limit: Self.maxNameBytes, to: &output)
        Self.write(details, to: &output)
        return output.count.map { UnsafeRawBufferPointer(rebasing: buffer[..<$0]) }
    }

    /// Reads the result of `encoded`, which must start at a multiple of eight bytes.
    init(decoding bytes: UnsafeRawBufferPointer) {
        self.init(bytes.load(as: Facts.self))
        var offset = MemoryLayout<Facts>.size
        func next() -> UnsafeRawBufferPointer {
            let count = Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt16.self))
            let start = count == 0 ? offset + 2 : (offset + 2 + 7) & ~7
            offset = start + count
            return UnsafeRawBufferPointer(rebasing: bytes[start..<offset])
        }
        let attempts = next()
        if !attempts.isEmpty { otherAttempts = attempts.assumingMemoryBound(to: AttemptRecord.self) }
        (id, method, host, path, query) = (next(), next(), next(), next(), next())
        (route, upstream, consumer, note, details) = (next(), next(), next(), next(), next())
    }

    private static func write(_ bytes: UnsafeRawBufferPointer, limit: Int = 4096, to output: inout HeadWriter) {
        let count = min(bytes.count, limit)
        withUnsafeBytes(of: UInt16(count)) { output.write($0) }
        if count == 0 { return }
        withUnsafeBytes(of: UInt64(0)) { output.write(UnsafeRawBufferPointer(rebasing: $0[..<(-output.end & 7)])) }
        output.write(UnsafeRawBufferPointer(rebasing: bytes[..<count]))
    }
}
