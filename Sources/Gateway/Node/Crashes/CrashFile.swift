import Glibc
import Posix
import Synchronization

/// The file in the data directory to which a crashing gateway or guard appends its report.
package final class CrashFile: Sendable {
    let path: String
    private let lastRead = Lock<[CrashReport]>([])

    package static func path(inDataDirectory directory: String) -> String { "\(directory)/crashes" }

    /// Reads the file at once, because a counter that started at 0 would make old crashes look new.
    init(dataDirectory: String) {
        path = Self.path(inDataDirectory: dataDirectory)
        refresh()
    }

    var reports: [CrashReport] { lastRead.withLock { $0 } }

    func refresh() {
        do throws(SystemError) {
            // Processes that crash together can exceed the limit that each of them checks.
            let reports: [CrashReport] = CrashReport.parse(file: try readFile(path, limit: 2 * CrashReport.fileBytes))
            lastRead.withLock { $0 = reports }
        } catch {
            if error.code == ENOENT { lastRead.withLock { $0 = [] } }
        }
    }
}
