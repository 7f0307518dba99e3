import Posix

/// The number of probes in a row that had the same outcome. A single one proves little, because packets get lost and the
/// nodes probe at different times.
package struct ProbeStreak: Equatable, Sendable, BinaryCodable {
    private static let steadyLength: Int8 = 3

    /// Positive for successes, and negative for failures.
    private var length: Int8

    package init(hasPassed: Bool, after previous: ProbeStreak?) {
        // A first success is steady at once. A recovery is not, because the other nodes may not have seen it yet.
        let before: Int8 = previous?.length ?? Self.steadyLength
        length = hasPassed ? min(max(before, 0) + 1, Self.steadyLength) : max(min(before, 0) - 1, -Self.steadyLength)
    }

    package var hasPassed: Bool { length > 0 }
    package var passesSteadily: Bool { length >= Self.steadyLength }
    package var failsSteadily: Bool { length <= -Self.steadyLength }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { length = try reader.read() }

    package func write(to writer: inout BinaryWriter) { writer.write(length) }
}
