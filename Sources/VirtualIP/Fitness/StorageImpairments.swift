import Posix

/// The problems of a node's disks that another node may not have. Values compare field by field, and the smaller one is
/// the fitter node.
package struct StorageImpairments: Sendable, Comparable, BinaryCodable {
    /// The number of `files` roots that the node cannot serve completely.
    package var fileRoots: UInt16 = 0
    package var cannotBuffer = false
    /// Whether the data directory has no room for changes, which the cluster refuses while this node leads.
    package var isLogFull = false

    package init() {}

    package static func < (left: Self, right: Self) -> Bool {
        (left.fileRoots, left.cannotBuffer ? 1 : 0, left.isLogFull ? 1 : 0)
            < (right.fileRoots, right.cannotBuffer ? 1 : 0, right.isLogFull ? 1 : 0)
    }

    var descriptions: [String] {
        (fileRoots > 0 ? ["it cannot serve \(counted(Int(fileRoots), "file root"))"] : [])
            + (cannotBuffer ? ["it cannot buffer bodies on its disk"] : [])
            + (isLogFull ? ["the disk with its data directory is full"] : [])
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        fileRoots = try reader.read()
        cannotBuffer = try reader.readBool("cannot buffer")
        isLogFull = try reader.readBool("log is full")
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(fileRoots)
        writer.write(cannotBuffer)
        writer.write(isLogFull)
    }
}
