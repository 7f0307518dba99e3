import Posix

/// The file `identity` in a data directory, which records the cluster and node that the data belongs to.
package struct DataDirectoryIdentity: Sendable {
    package var cluster: String
    package var node: NodeID
    /// A random ID that is chosen when the data directory is created. Peers remember it, so that a node that has lost
    /// its disk, including its votes and log, is not mistaken for its former self.
    package var incarnation: UInt64
    package var created: String
    /// Whether the data directory is fully initialized. It is false until the write-ahead log has been created, so that
    /// an interrupted first start can be repeated.
    var isComplete: Bool

    static let fileName = "identity"
    private static let title = "gwnode data directory 1"

    func encoded() -> [UInt8] {
        ChecksummedTextFile(
            title: Self.title,
            lines: [
                .init(key: "cluster", value: cluster),
                .init(key: "node", value: String(node.number)),
                .init(key: "incarnation", value: String(incarnation, radix: 16)),
                .init(key: "created", value: created),
                .init(key: "log", value: isComplete ? "created" : "missing"),
            ]
        ).encoded()
    }

    static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> DataDirectoryIdentity {
        let text = try ChecksummedTextFile.decode(bytes, title: title)
        guard let node = UInt64(try text.value("node")), node > 0,
            let incarnation = UInt64(try text.value("incarnation"), radix: 16)
        else {
            throw .unexpected(at: 0, expected: "a node number and an incarnation in hexadecimal digits")
        }
        return DataDirectoryIdentity(
            cluster: try text.value("cluster"), node: NodeID(node), incarnation: incarnation,
            created: try text.value("created"), isComplete: try text.value("log") == "created")
    }
}
