/// The disk space that remains available to a node, in bytes.
package struct DiskSpace: Sendable {
    /// The space available for log batches, or `Int.max` while space is plentiful.
    package var log: Int
    /// The space available for new files.
    package var files: Int

    package init(log: Int = .max, files: Int = .max) {
        self.log = log
        self.files = files
    }
}
