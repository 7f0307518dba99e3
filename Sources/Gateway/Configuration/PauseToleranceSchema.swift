import Model
import Posix

extension SchemaField where Value == Nanoseconds? {
    static var pauseTolerance: SchemaField {
        .optional(
            "pauseTolerance", .duration(from: .zero, to: GatewayConfiguration.maxPauseTolerance), parts: .refused,
            "Longest pause of a holder, such as for a snapshot, that its connections survive. If its machine has died, "
                + "clients whose connections cannot be rebuilt wait this long for a reset. Needs forwardConnections in "
                + "the node files. The default is 3s."
        ).example("\"5s\"")
    }
}

extension GatewayConfiguration {
    /// Whether the file asks for a tolerance. Zero asks for none, and releases accept 1 s in any file.
    var hasCustomPauseTolerance: Bool { ![nil, .zero, Self.legacyPauseTolerance].contains(pauseTolerance) }
}

extension NodeConfiguration {
    func pauseToleranceWarnings(for gateway: GatewayConfiguration) -> [String] {
        guard gateway.hasCustomPauseTolerance, !forwardsConnections, !isWitness else { return [] }
        return [
            "pauseTolerance: it has no effect on \(node.name), which does not forward connections; that needs the "
                + "provider \"netlink\", moveConnections and forwardConnections in the node file"
        ]
    }
}
