import Posix

/// The file `starts` in the data directory, which records a random mark for each start of this node.
///
/// Peers remember the newest start that they have seen. A directory that was rolled back to an older copy lacks that
/// start, and has lost everything that it acknowledged since.
package struct NodeStartHistory: Equatable, Sendable {
    /// One random number (a mark) for each of the node's most recent process starts, oldest first.
    package private(set) var marks: [UInt64]
    /// The total number of times that the node has started, including starts that are too old to be listed in `marks`.
    package private(set) var count: UInt64

    static let fileName = "starts"
    private static let title = "gwnode starts 1"
    private static let countKey = "count"
    private static let markKey = "mark"
    package static let maxMarks = 256

    package init(marks: [UInt64] = [], count: UInt64? = nil) {
        self.marks = marks
        self.count = count ?? UInt64(marks.count)
    }

    /// The sequence number and random mark by which peers remember one process start of a node, in order to detect a
    /// rolled-back data directory.
    package struct Start: Hashable, Sendable {
        package var number: UInt64
        package var mark: UInt64

        package init(number: UInt64, mark: UInt64) {
            self.number = number
            self.mark = mark
        }
    }

    package var newest: Start? { marks.last.map { Start(number: count, mark: $0) } }

    /// Returns false if the process start that a peer remembers is missing from this history, which means that the data
    /// directory was rolled back. A start that is older than all retained ones is trusted.
    package func contains(_ start: Start) -> Bool {
        guard start.number <= count else { return false }
        let age = count - start.number
        return age >= UInt64(marks.count) || marks[marks.count - 1 - Int(age)] == start.mark
    }

    mutating func add(_ mark: UInt64) {
        marks = (marks + [mark]).suffix(Self.maxMarks)
        count += 1
    }

    /// Durably adds this process start, identified by the random `mark`, to the node's start history and returns that
    /// history. An in-place upgrade does not count as a start.
    ///
    /// - Parameter syncs: These run together with the sync of the new history, if there is one.
    package static func recordStart<D: RaftFileSystem>(
        _ mark: UInt64, isUpgrade: Bool, in directory: String, _ disk: D, sharing syncs: inout PendingSyncs<D>
    ) throws(StorageError) -> NodeStartHistory {
        var history = try load(from: directory, disk)
        if isUpgrade, !history.marks.isEmpty { return history }
        history.add(mark)
        do throws(SystemError) {
            try disk.replace(fileName, in: directory, with: history.encoded(), syncing: syncs.take())
        } catch { throw .system(error) }
        return history
    }

    static func load<D: RaftFileSystem>(from directory: String, _ disk: D) throws(StorageError)
        -> NodeStartHistory
    {
        let bytes: [UInt8]
        do throws(SystemError) {
            guard try disk.names(in: directory).contains(fileName) else { return NodeStartHistory() }
            bytes = try disk.contents(of: "\(directory)/\(fileName)")
        } catch { throw .system(error) }
        do throws(BinaryDecodingError) { return try decode(bytes) } catch {
            throw .damaged(
                file: "\(directory)/\(fileName)", offset: error.offset, problem: error.problem)
        }
    }

    func encoded() -> [UInt8] {
        let lines = marks.map { ChecksummedTextFile.Line(key: Self.markKey, value: String($0, radix: 16)) }
        return ChecksummedTextFile(title: Self.title, lines: [.init(key: Self.countKey, value: String(count))] + lines)
            .encoded()
    }

    static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> NodeStartHistory {
        let text = try ChecksummedTextFile.decode(bytes, title: title)
        guard let count = UInt64(try text.value(countKey)) else {
            throw .unexpected(at: 0, expected: "the number of starts")
        }
        var marks: [UInt64] = []
        for line in text.lines where line.key == markKey {
            guard let mark = UInt64(line.value, radix: 16) else {
                throw .unexpected(at: 0, expected: "a mark in hexadecimal digits")
            }
            marks.append(mark)
        }
        guard marks.count <= maxMarks, UInt64(marks.count) <= count else {
            throw .unexpected(at: 0, expected: "at most \(maxMarks) marks, and no more than starts")
        }
        return NodeStartHistory(marks: marks, count: count)
    }
}
