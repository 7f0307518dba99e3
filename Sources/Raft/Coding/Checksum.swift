import CLinux

/// CRC32C (Castagnoli), which protects every record on disk and every frame on the wire.
package enum Checksum {
    /// Returns the CRC32C of `range` of `bytes`. With a secret `seed`, only code that knows the seed can deliberately
    /// produce a matching checksum.
    package static func of(_ bytes: [UInt8], in range: Range<Int>? = nil, seed: UInt32 = 0) -> UInt32 {
        let range = range ?? 0..<bytes.count
        precondition(range.upperBound <= bytes.count, "range out of bounds")
        return bytes.withUnsafeBytes { buffer in
            guard let base = buffer.baseAddress else { return clinux_crc32c(seed, nil, 0) }
            return clinux_crc32c(seed, base + range.lowerBound, range.count)
        }
    }

    static func of(_ bytes: UnsafeRawBufferPointer, from start: Int) -> UInt32 {
        clinux_crc32c(0, bytes.baseAddress! + start, bytes.count - start)
    }
}
