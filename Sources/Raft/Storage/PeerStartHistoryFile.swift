import Posix

/// The file `peer-starts`, which records the latest known process start and committed index of each peer. It is used to
/// detect a peer whose data directory was rolled back to an older copy.
package struct PeerStartHistoryFile: Hashable, Sendable {
    package struct Record: Hashable, Sendable {
        /// The random ID that the peer's data directory got when it was created.
        package var incarnation: UInt64
        package var start: NodeStartHistory.Start
        /// An index that is committed and durable on the peer, so its log can never legitimately end before it.
        package var committed: LogIndex
    }

    package private(set) var nodes: [NodeID: Record] = [:]

    static let fileName = "peer-starts"
    private static let title = "gwnode peer starts 1"

    package init() {}

    /// Records the peer's newest start. Returns false instead if its data directory was rolled back.
    package mutating func register(_ node: NodeID, incarnation: UInt64, _ message: NodeStartHistoryMessage) -> Bool {
        guard let newest = message.history.newest else { return true }
        guard let record = nodes[node], record.incarnation == incarnation else {
            nodes[node] = Record(incarnation: incarnation, start: newest, committed: .zero)
            return true
        }
        guard message.history.contains(record.start), message.last >= record.committed else { return false }
        nodes[node]?.start = newest
        return true
    }

    /// Records that `node` durably stores the committed log up to `index`.
    package mutating func recordCommit(_ node: NodeID, through index: LogIndex) {
        if let record = nodes[node], record.committed < index { nodes[node]?.committed = index }
    }

    /// Makes the next start that `node` reports count as its first.
    mutating func forget(_ node: NodeID) { nodes[node] = nil }

    func encoded() -> [UInt8] {
        let lines = nodes.sorted { $0.key < $1.key }.map { node, record in
            let fields = [record.incarnation, record.start.number, record.start.mark, record.committed.number]
            return ChecksummedTextFile.Line(
                key: String(node.number), value: fields.map { String($0, radix: 16) }.joined(separator: " "))
        }
        return ChecksummedTextFile(title: Self.title, lines: lines).encoded()
    }

    static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> PeerStartHistoryFile {
        var registry = PeerStartHistoryFile()
        for line in try ChecksummedTextFile.decode(bytes, title: title).lines {
            let fields = line.value.split(separator: " ").compactMap { UInt64($0, radix: 16) }
            guard let node = UInt64(line.key), node > 0, fields.count == 4 else {
                throw .unexpected(at: 0, expected: "a node number and four numbers in hexadecimal digits")
            }
            registry.nodes[NodeID(node)] = Record(
                incarnation: fields[0], start: .init(number: fields[1], mark: fields[2]), committed: LogIndex(fields[3])
            )
        }
        return registry
    }

    /// Loads the registry, or returns an empty one if the file does not exist yet.
    package static func load<D: RaftFileSystem>(from directory: String, _ disk: D) throws(StorageError)
        -> PeerStartHistoryFile
    {
        let bytes: [UInt8]
        do throws(SystemError) {
            guard try disk.names(in: directory).contains(fileName) else { return PeerStartHistoryFile() }
            bytes = try disk.contents(of: "\(directory)/\(fileName)")
        } catch { throw .system(error) }
        do throws(BinaryDecodingError) { return try decode(bytes) } catch {
            throw .damaged(
                file: "\(directory)/\(fileName)", offset: error.offset, problem: error.problem)
        }
    }
}
