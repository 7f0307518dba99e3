/// Builds a DNS message or a part of one. Names are never compressed.
struct DNSWriter {
    private(set) var bytes: [UInt8] = []

    mutating func write(_ values: UInt16...) {
        for value in values { bytes += [UInt8(value >> 8), UInt8(truncatingIfNeeded: value)] }
    }

    mutating func write(ttl: UInt32) { write(UInt16(ttl >> 16), UInt16(truncatingIfNeeded: ttl)) }

    mutating func write(bytes more: some Sequence<UInt8>) { bytes += more }

    /// Writes at most 65,535 bytes after their 16-bit length.
    mutating func write(counted more: [UInt8]) {
        write(UInt16(more.count))
        bytes += more
    }

    /// Writes a name whose labels have at most 63 bytes. The empty name is the root.
    mutating func write(name: String) {
        for label in name.utf8.split(separator: UInt8(ascii: ".")) { bytes += [UInt8(label.count)] + label }
        bytes.append(0)
    }

    mutating func writeRecord(_ name: String, type: UInt16, class recordClass: UInt16, ttl: UInt32, data: [UInt8]) {
        write(name: name)
        write(type, recordClass)
        write(ttl: ttl)
        write(counted: data)
    }
}
