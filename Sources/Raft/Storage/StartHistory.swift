import Posix

/// The starts of this node on its data directory, each with a mark of its own; the file `starts` in it.
///
/// The peers remember the newest one that they met. A directory that was set back to an older copy does not have it, and
/// what was acknowledged since is gone.
package struct StartHistory: Equatable, Sendable {
    /// Newest last.
    package private(set) var marks: [UInt64]
    /// Of all starts there were, the kept ones included.
    package private(set) var count: UInt64

    static let fileName = "starts"
    private static let title = "gwnode starts 1"
    private static let countKey = "count"
    private static let markKey = "mark"
    /// Older ones are forgotten.
    package static let limit = 256

    package init(marks: [UInt64] = [], count: UInt64? = nil) {
        self.marks = marks
        self.count = count ?? UInt64(marks.count)
    }

    /// One start, as others remember it.
    package struct Start: Equatable, Sendable {
        package var number: UInt64
        package var mark: UInt64

        package init(number: UInt64, mark: UInt64) {
            self.number = number
            self.mark = mark
        }
    }

    package var newest: Start? { marks.last.map { Start(number: count, mark: $0) } }

    /// False when this directory has never seen that start. One from before the oldest mark that is kept is believed.
    package func has(_ start: Start) -> Bool {
        guard start.number <= count else { return false }
        let age = count - start.number
        return age >= UInt64(marks.count) || marks[marks.count - 1 - Int(age)] == start.mark
    }

    mutating func add(_ mark: UInt64) {
        marks = (marks + [mark]).suffix(Self.limit)
        count += 1
    }

    /// The history with this start in it, which is durable on return. A process that takes over from a running one goes on
    /// with its start.
    package static func begin<D: Disk>(
        _ mark: UInt64, isUpgrade: Bool, in directory: String, _ disk: D
    ) throws(StorageError) -> StartHistory {
        var history = try load(from: directory, disk)
        if isUpgrade, !history.marks.isEmpty { return history }
        history.add(mark)
        do throws(SystemError) {
            try disk.replace(fileName, in: directory, with: history.encoded())
        } catch { throw .system(error) }
        return history
    }

    private static func load<D: Disk>(from directory: String, _ disk: D) throws(StorageError) -> StartHistory {
        let bytes: [UInt8]
        do throws(SystemError) {
            guard try disk.names(in: directory).contains(fileName) else { return StartHistory() }
            bytes = try disk.contents(of: "\(directory)/\(fileName)")
        } catch { throw .system(error) }
        do throws(DecodingFault) { return try decode(bytes) } catch {
            throw .damaged(
                file: "\(directory)/\(fileName)", offset: error.offset, problem: error.problem)
        }
    }

    func encoded() -> [UInt8] {
        let lines = marks.map { SealedText.Line(key: Self.markKey, value: String($0, radix: 16)) }
        return SealedText(title: Self.title, lines: [.init(key: Self.countKey, value: String(count))] + lines).encoded()
    }

    static func decode(_ bytes: [UInt8]) throws(DecodingFault) -> StartHistory {
        let text = try SealedText.decode(bytes, title: title)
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
        guard marks.count <= limit, UInt64(marks.count) <= count else {
            throw .unexpected(at: 0, expected: "at most \(limit) marks, and no more than starts")
        }
        return StartHistory(marks: marks, count: count)
    }
}
