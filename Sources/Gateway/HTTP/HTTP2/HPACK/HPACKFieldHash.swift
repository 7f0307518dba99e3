/// Hashes and compares short field names and values for HPACK table lookups, eight bytes at a time.
enum HPACKFieldHash {
    @inline(__always)
    static func hash(_ text: UnsafeRawBufferPointer, from start: UInt64 = 0) -> UInt64 {
        guard let base = text.baseAddress else { return start }
        var hash = start ^ UInt64(text.count)
        var position = 0
        while position &+ 8 <= text.count {
            hash = mix(hash, base.loadUnaligned(fromByteOffset: position, as: UInt64.self))
            position &+= 8
        }
        return position < text.count ? mix(hash, loadPartialWord(base + position, text.count &- position)) : hash
    }

    @inline(__always)
    static func lowercaseAndHash(_ name: UnsafeRawBufferPointer, into target: UnsafeMutableRawPointer) -> UInt64 {
        guard let base = name.baseAddress else { return 0 }
        var hash = UInt64(name.count)
        var position = 0
        while position < name.count {
            let isFullWord = position &+ 8 <= name.count
            let word =
                isFullWord
                ? base.loadUnaligned(fromByteOffset: position, as: UInt64.self)
                : loadPartialWord(base + position, name.count &- position)
            hash = mix(hash, word.lowercased)
            target.storeBytes(of: word.lowercased, toByteOffset: position, as: UInt64.self)
            position &+= 8
        }
        return hash
    }

    @inline(__always)
    static func equalsLowercased(_ lowercaseName: UnsafeRawBufferPointer, _ name: UnsafeRawBufferPointer) -> Bool {
        guard lowercaseName.count == name.count, let lowercaseBase = lowercaseName.baseAddress,
            let base = name.baseAddress
        else {
            return false
        }
        var position = 0
        while position &+ 8 <= name.count {
            let expected = lowercaseBase.loadUnaligned(fromByteOffset: position, as: UInt64.self)
            guard base.loadUnaligned(fromByteOffset: position, as: UInt64.self).lowercased == expected else {
                return false
            }
            position &+= 8
        }
        let rest = name.count &- position
        return rest == 0
            || loadPartialWord(base + position, rest).lowercased == loadPartialWord(lowercaseBase + position, rest)
    }

    @inline(__always)
    private static func mix(_ hash: UInt64, _ word: UInt64) -> UInt64 {
        let product = (hash ^ word) &* 0x9e37_79b9_7f4a_7c15
        return product ^ product &>> 32
    }

    /// Loads one to seven bytes into a zero-padded word without reading past them.
    @inline(__always)
    static func loadPartialWord(_ bytes: UnsafeRawPointer, _ count: Int) -> UInt64 {
        if count >= 4 {
            let high = bytes.loadUnaligned(fromByteOffset: count &- 4, as: UInt32.self)
            return UInt64(bytes.loadUnaligned(as: UInt32.self)) | UInt64(high) &<< UInt64(8 &* (count &- 4))
        }
        let middle = bytes.load(fromByteOffset: count &>> 1, as: UInt8.self)
        let end = bytes.load(fromByteOffset: count &- 1, as: UInt8.self)
        return UInt64(bytes.load(as: UInt8.self)) | UInt64(middle) &<< UInt64(8 &* (count &>> 1))
            | UInt64(end) &<< UInt64(8 &* (count &- 1))
    }
}
