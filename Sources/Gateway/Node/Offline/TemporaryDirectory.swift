import FoundationEssentials
import Glibc
import Posix

package enum TemporaryDirectory {
    /// Creates a directory in TMPDIR or /tmp that only the current user can access, and returns its path.
    package static func make(_ name: String) throws(SystemError) -> String {
        let parent = environmentVariable("TMPDIR").flatMap { $0.hasPrefix("/") ? $0 : nil } ?? "/tmp"
        var template = Array("\(parent)/\(name)-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("create a directory in", parent) }
        return template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    package static func remove(_ path: String) { try? FileManager.default.removeItem(atPath: path) }
}
