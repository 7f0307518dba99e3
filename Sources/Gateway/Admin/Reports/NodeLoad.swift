import Model
import Posix

/// How full and how busy a node is, as it reports it to its peers and to operators.
package struct NodeLoad: Codable, Equatable, Sendable {
    /// The memory of the process and its sockets, rounded down to MiB.
    package var memoryBytes: UInt64
    package var memoryBudgetBytes: UInt64
    package var connections: UInt64
    package var maxConnections: UInt64
    /// The share of the processor time that the workers could use.
    package var busyPercent: UInt64
    /// The name of the `OverloadStage`.
    package var stage: String

    package init(_ statistics: ProxyStatistics, busyShare: Double) {
        memoryBytes = UInt64(statistics.overload.memoryBytes >> 20) << 20
        memoryBudgetBytes = UInt64(statistics.overload.budgetBytes)
        connections = UInt64(clamping: statistics.clientConnections)
        maxConnections = UInt64(statistics.overload.maxConnections)
        busyPercent = UInt64(min(busyShare, 1) * 100)
        stage = statistics.overload.stage.name
    }

    package var summary: String {
        "\(memoryBytes >> 20) of \(memoryBudgetBytes >> 20) MiB, \(connections) of \(maxConnections) connections, "
            + "\(busyPercent) % busy" + (stage == OverloadStage.normal.name ? "" : ", \(stage)")
    }
}

extension NodeLoad: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        memoryBytes = try reader.read()
        memoryBudgetBytes = try reader.read()
        connections = try reader.read()
        maxConnections = try reader.read()
        busyPercent = try reader.read()
        stage = try reader.readString("stage", limit: GatewayLimits.nameBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        for number in [memoryBytes, memoryBudgetBytes, connections, maxConnections, busyPercent] {
            writer.write(number)
        }
        writer.write(stage)
    }
}
