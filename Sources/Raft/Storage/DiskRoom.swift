/// What a disk can still take, in bytes.
package struct DiskRoom: Sendable {
    /// Batches of the log; `max` while nobody needs to count.
    package var log: Int
    /// New files.
    package var files: Int

    package init(log: Int = .max, files: Int = .max) {
        self.log = log
        self.files = files
    }
}
