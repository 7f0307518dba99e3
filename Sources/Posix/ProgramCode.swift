import Glibc

/// The memory mappings that hold the code, symbols and relocations of this executable and its shared libraries.
package enum ProgramCode {
    /// Drops the mapped code from this process's resident memory. Code that runs again is faulted back in from the page
    /// cache within microseconds. Code that only startup needed stays out, which saves a third of a small node's
    /// resident memory.
    package static func release() throws(SystemError) {
        for range in ranges(in: try readFile("/proc/self/maps", limit: 4 << 20)) {
            // The call fails for locked memory, which is meant to stay resident anyway.
            _ = madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
        }
    }

    /// Parses proc_pid_maps(5) and returns the file-backed ranges that were never written to: code, and the start of
    /// each file, which holds its symbols and relocations. Other read-only ranges may have been relocated before they
    /// became read-only. In a small library, such a range maps the file's first page a second time.
    package static func ranges(in maps: [UInt8]) -> [Range<UInt>] {
        var files: Set<Substring> = []
        return maps.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let fields = String(decoding: line, as: UTF8.self).split(separator: " ", maxSplits: 5)
            guard fields.count == 6 else { return nil }
            let file = fields[5].drop { $0 == " " }
            guard file.hasPrefix("/") else { return nil }
            let isFileStart = files.insert(file).inserted && UInt(fields[2], radix: 16) == 0
            guard fields[1] == "r-xp" || fields[1] == "r--p" && isFileStart else { return nil }
            let bounds = fields[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            return bounds.count == 2 && bounds[0] < bounds[1] ? bounds[0]..<bounds[1] : nil
        }
    }
}
