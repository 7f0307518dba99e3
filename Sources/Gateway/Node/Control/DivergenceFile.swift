import Posix
import Raft

/// Records that the log differs from the leader's, up to which index. After a restart, newer entries could hide that.
struct DivergenceFile {
    private let path: String
    private(set) var end: LogIndex?

    init(dataDirectory: String) {
        path = "\(dataDirectory)/diverged"
        let bytes: [UInt8] = (try? readFile(path, limit: 32)) ?? []
        end = UInt64(String(decoding: bytes.dropLast(), as: UTF8.self)).map(LogIndex.init)
    }

    mutating func update(_ end: LogIndex?) {
        if end == self.end { return }
        self.end = end
        saveFile(path, end.map { Array("\($0.number)\n".utf8) }) { error in
            Log.warning("members: cannot record whether this node's log differs from the leader's: \(error)")
        }
    }
}
