/// The Huffman code for HPACK string literals (RFC 7541 appendix B). The code is canonical, so the code lengths alone
/// define it.
struct HuffmanCode: Sendable {
    /// The shared Huffman coding tables, which are never freed.
    static let shared = HuffmanCode()

    /// The code length in bits for each byte value, and lastly for the EOS symbol, which must never appear in a string.
    private static let lengths: [UInt8] = [
        13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28,
        28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15,
        6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
        15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22,
        20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23,
        23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22,
        22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26,
        27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27,
        26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
    ]
    private static let maxCodeLength = 30

    /// The Huffman codes of one length: the first code, the number of codes, and the index of their first symbol.
    private struct CodeLengthGroup {
        var first: UInt32 = 0
        var count: UInt32 = 0
        var start = 0
    }

    /// The encoding table, indexed by byte value. The low 32 bits hold the code and the high bits its length.
    private nonisolated(unsafe) let codes: UnsafeMutablePointer<UInt64>
    /// The fast decoding table, indexed by the next eight input bits. The low byte holds the symbol and the high byte
    /// its code length. An entry is 0 if the code is longer than eight bits.
    private nonisolated(unsafe) let shortCodes: UnsafeMutablePointer<UInt16>
    private nonisolated(unsafe) let groups: UnsafeMutablePointer<CodeLengthGroup>
    /// All symbols, sorted by their Huffman code.
    private nonisolated(unsafe) let symbols: UnsafeMutablePointer<UInt16>

    private init() {
        codes = .allocate(capacity: 257)
        shortCodes = .allocate(capacity: 256)
        groups = .allocate(capacity: Self.maxCodeLength + 1)
        symbols = .allocate(capacity: 257)
        shortCodes.initialize(repeating: 0, count: 256)
        groups.initialize(repeating: CodeLengthGroup(), count: Self.maxCodeLength + 1)
        var (code, position): (UInt32, Int) = (0, 0)
        for length in 1...Self.maxCodeLength {
            code <<= 1
            groups[length] = CodeLengthGroup(first: code, count: 0, start: position)
            for symbol in 0...256 where Int(Self.lengths[symbol]) == length {
                codes[symbol] = UInt64(code) | UInt64(length) << 32
                symbols[position] = UInt16(symbol)
                if length <= 8 {
                    let first = Int(code) << (8 - length)
                    for bits in first..<first + 1 << (8 - length) { shortCodes[bits] = UInt16(symbol | length << 8) }
                }
                position += 1
                code += 1
                groups[length].count += 1
            }
        }
    }

    /// Decodes a Huffman-coded string into `target`, which must hold 8/5 times the size of `source`.
    ///
    /// - Returns: The decoded length, or nil if the input is invalid.
    func decode(_ source: UnsafeRawBufferPointer, into target: UnsafeMutablePointer<UInt8>) -> Int? {
        // `bits` buffers the next input bits, most significant first, and `bitCount` says how many of them are valid.
        var (bits, bitCount): (UInt64, Int) = (0, 0)
        var (position, count) = (0, 0)
        while true {
            if bitCount < Self.maxCodeLength, position < source.count {
                refill(&bits, &bitCount, from: source, &position)
            }
            var next = shortCodes[Int(truncatingIfNeeded: bits &>> 56)]
            while next != 0, bitCount >= 8 {
                target[count] = UInt8(truncatingIfNeeded: next)
                count &+= 1
                bits &<<= UInt64(next &>> 8)
                bitCount &-= Int(next &>> 8)
                next = shortCodes[Int(truncatingIfNeeded: bits &>> 56)]
            }
            if bitCount < Self.maxCodeLength, position < source.count { continue }
            var (symbol, length) = (Int(next & 0xff), Int(next &>> 8))
            if length == 0 {
                guard bitCount > 8, let found = findLongCode(bits) else { break }
                (symbol, length) = found
                if symbol == 256 { return nil }
            }
            if length > bitCount { break }
            target[count] = UInt8(truncatingIfNeeded: symbol)
            count &+= 1
            bits &<<= UInt64(length)
            bitCount &-= length
        }
        // The remaining bits must be padding: at most seven bits, all set to 1.
        let isPadded = bitCount < 8 && bits == ~0 << UInt64(64 - bitCount) || bitCount == 0
        return isPadded ? count : nil
    }

    @inline(__always)
    private func refill(
        _ bits: inout UInt64, _ bitCount: inout Int, from source: UnsafeRawBufferPointer, _ position: inout Int
    ) {
        guard let start = source.baseAddress else { return }
        let remaining = source.count &- position
        let word =
            remaining >= 8
            ? start.loadUnaligned(fromByteOffset: position, as: UInt64.self)
            : HPACKFieldHash.loadPartialWord(start + position, remaining)
        // An input byte that fits only partly into the bit buffer is loaded again by the next refill. That is harmless,
        // because the same bits are ORed in.
        bits |= UInt64(bigEndian: word) &>> UInt64(bitCount)
        let count = min(remaining, (64 &- bitCount) / 8)
        position &+= count
        bitCount &+= 8 &* count
    }

    /// Looks up the symbol at the start of `bits` when its code is longer than eight bits.
    private func findLongCode(_ bits: UInt64) -> (symbol: Int, length: Int)? {
        for length in 9...Self.maxCodeLength {
            let group = groups[length]
            let offset = UInt32(bits >> UInt64(64 - length)) &- group.first
            if offset < group.count { return (Int(symbols[group.start + Int(offset)]), length) }
        }
        return nil
    }

    func encodedLength(_ text: UnsafeRawBufferPointer) -> Int {
        var bits = 0
        for byte in text { bits += Int(codes[Int(byte)] >> 32) }
        return (bits + 7) / 8
    }

    /// Huffman-codes `text` into `target`, which must be large enough, and returns the end of the output.
    func encode(
        _ text: UnsafeRawBufferPointer, into target: UnsafeMutablePointer<UInt8>
    ) -> UnsafeMutablePointer<UInt8> {
        var (bits, bitCount): (UInt64, UInt64) = (0, 0)
        var target = target
        for byte in text {
            let code = codes[Int(byte)]
            bits = bits &<< (code &>> 32) | code & 0xffff_ffff
            bitCount &+= code &>> 32
            // A test for each full byte would be mispredicted for random text, such as a request's ID.
            if bitCount >= 32 {
                bitCount &-= 32
                let word: UInt32 = UInt32(truncatingIfNeeded: bits &>> bitCount)
                UnsafeMutableRawPointer(target).storeBytes(of: word.bigEndian, as: UInt32.self)
                target += 4
            }
        }
        while bitCount >= 8 {
            bitCount &-= 8
            target.pointee = UInt8(truncatingIfNeeded: bits &>> bitCount)
            target += 1
        }
        guard bitCount > 0 else { return target }
        target.pointee = UInt8(truncatingIfNeeded: bits << (8 - bitCount) | 0xff >> bitCount)
        return target + 1
    }
}
