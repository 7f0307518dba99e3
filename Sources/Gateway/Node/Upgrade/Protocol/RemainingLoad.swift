import Model
import Posix
import State

/// The memory and the requests that stay in a replaced process, and that still count for its node.
package struct RemainingLoad: Equatable, Sendable, BinaryCodable {
    private static let maxBackends: Int = UpgradeMessage.Limit.cutoffs

    package let memoryBytes: Int
    package let activeRequests: [BackendKey: Int]

    package init(memoryBytes: Int, activeRequests: [BackendKey: Int]) {
        self.memoryBytes = memoryBytes
        self.activeRequests = activeRequests
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        reader.level = .third
        memoryBytes = min(Int(clamping: try reader.read(UInt64.self)), MemoryBudget.range.upperBound)
        let entries: [(BackendKey, Int)] = try reader.readList("backends", limit: Self.maxBackends) {
            reader throws(BinaryDecodingError) in
            (try BackendKey(from: &reader), Int(try reader.read(UInt32.self)))
        }
        activeRequests = Dictionary(entries) { first, _ in first }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.level = .third
        writer.write(UInt64(clamping: memoryBytes))
        writer.write(list: Array(activeRequests.prefix(Self.maxBackends))) { writer, entry in
            writer.write(entry.key)
            writer.write(UInt32(clamping: entry.value))
        }
    }
}
