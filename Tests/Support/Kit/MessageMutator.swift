import HTTP
import Posix

/// A seeded generator of random positions and message mutations.
struct MessageMutator {
    private var source: RandomSource

    init(seed: UInt64) { source = RandomSource(seed: seed) }

    mutating func next() -> UInt64 { source.next() }

    mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }

    /// Changes, inserts, removes or repeats some bytes, preferring byte values that affect framing.
    mutating func mutate(_ bytes: inout [UInt8]) {
        let interestingBytes: [UInt8] = Array("\r\n :,;\t\0/%.?#[]0159afHC".utf8) + [0x7f, 0x80, 0xff]
        for _ in 0...below(4) where !bytes.isEmpty {
            let index = below(bytes.count)
            let byte =
                below(3) == 0 ? UInt8(truncatingIfNeeded: next()) : interestingBytes[below(interestingBytes.count)]
            switch below(4) {
            case 0: bytes[index] = byte
            case 1: bytes.insert(byte, at: index)
            case 2: bytes.remove(at: index)
            default:
                let end = min(bytes.count, index + 1 + below(40))
                bytes.insert(contentsOf: bytes[index..<end], at: below(bytes.count))
            }
        }
    }
}
