import HTTP

/// Locates the end of a route's prefix in the raw request path. Routes match the normalized path, in which slashes are
/// merged and some escapes decoded, so the prefix is found by counting segments instead of bytes.
enum RawPathPrefixLocator {

    /// Returns the offset in `path` of what follows the first `segments` segments: the last of the slashes after them,
    /// or the end of the path.
    static func restOffset(of path: UnsafeRawBufferPointer, after segments: Int) -> Int {
        var index = 0
        for _ in 0..<segments {
            index = slashesEnd(path, from: index)
            while index < path.count, path[index] != .slash { index += 1 }
        }
        let end = slashesEnd(path, from: index)
        return end > index ? end - 1 : end
    }

    /// Returns the segment at `index` as the client wrote it, not counting empty segments.
    static func segment(_ index: Int, of path: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        var position = restOffset(of: path, after: index)
        return position < path.count ? path.segment(after: &position) : .empty
    }

    private static func slashesEnd(_ path: UnsafeRawBufferPointer, from start: Int) -> Int {
        var index = start
        while index < path.count, path[index] == .slash { index += 1 }
        return index
    }
}
