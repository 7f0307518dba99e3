/// The disk space that remains available to a node, in bytes.
package struct DiskSpace: Sendable {
    /// The disk space available for appending to the write-ahead log, or `Int.max` while space is plentiful.
    package var logBytes: Int
    /// The space available for new files.
    package var fileBytes: Int

    package init(logBytes: Int = .max, fileBytes: Int = .max) {
        self.logBytes = logBytes
        self.fileBytes = fileBytes
    }
}
