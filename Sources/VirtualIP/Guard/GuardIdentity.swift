/// Which process a guard is, and of which version its program. It may be older than its gateway's: an upgrade leaves the
/// guard as it is.
package struct GuardIdentity: Codable, Equatable, Sendable {
    package static let versionBytes = 64

    package var pid: Int32
    package var version: String

    package init(pid: Int32, version: String) {
        self.pid = pid
        self.version = version
    }
}
