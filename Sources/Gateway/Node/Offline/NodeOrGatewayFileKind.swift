import Configuration
import Model

/// The two kinds of configuration file: a node's own settings, and the cluster-wide gateway configuration. A file's
/// kind is detected from top-level keys that only one kind has.
package enum NodeOrGatewayFileKind: String, Hashable, Sendable, CaseIterable {
    case node
    case gateway

    /// The JSON Schema with which editors validate this kind of file.
    package var schema: String {
        switch self {
        case .node: JSONSchema.node
        case .gateway: JSONSchema.gateway
        }
    }

    private static let nodeKeys: Set<String> = ["cluster", "node", "peers", "dataDirectory", "admin", "gatewayFile"]
    private static let gatewayKeys: Set<String> = ["listeners", "routes", "upstreams", "virtualAddresses", "clients"]

    /// Returns the kinds of configuration file whose distinctive top-level keys occur in `bytes`. The set is empty if
    /// the file does not parse; the configuration reader reports that error.
    private static func kinds(of bytes: [UInt8]) -> Set<NodeOrGatewayFileKind> {
        guard let value = try? JSON5Parser.parse(bytes), case .object(let members) = value.content else { return [] }
        let keys = members.map(\.key)
        return Set(
            [(Self.node, nodeKeys), (.gateway, gatewayKeys)].filter { !$0.1.isDisjoint(with: keys) }.map(\.0))
    }

    /// Guesses the kind of a configuration file. A file without any node file keys counts as a gateway file.
    package init(of bytes: [UInt8]) { self = Self.kinds(of: bytes).contains(.node) ? .node : .gateway }

    /// Returns an error message if a node file was clearly given where a gateway file is expected, or the reverse.
    /// Returns nil otherwise.
    func mismatch(in bytes: [UInt8], at path: String) -> String? {
        let kinds = Self.kinds(of: bytes)
        if kinds.isEmpty || kinds.contains(self) { return nil }
        switch self {
        case .node:
            return "\(path) is a gateway file; use this machine's node file (the one with cluster, node and peers)"
        case .gateway: return "\(path) is a node file; use a gateway file (one with listeners, routes and upstreams)"
        }
    }
}
