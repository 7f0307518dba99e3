import Glibc

/// The code of this process and of the libraries that it is linked with, and what the loader reads of them.
package enum ProgramCode {
    /// Takes it out of this process's memory. What runs again comes back page by page, out of the page cache, within
    /// microseconds; what only the start needed does not, and with it a third of a small node's resident memory.
    package static func release() throws(SystemError) {
        for range in ranges(in: try readFile("/proc/self/maps", limit: 4 << 20)) {
            // Refused where memory is locked, which then is meant to stay.
            _ = madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
        }
    }

    /// Of proc_pid_maps(5), the ranges that are mapped from a file and were never written to, so that each page is still as it
    /// is in the file: code, and the beginning of a file, where its symbols and relocations are. What can only be read
    /// elsewhere may have been relocated before; in a small library, that maps the first page of the file once more.
    package static func ranges(in maps: [UInt8]) -> [Range<UInt>] {
        var files: Set<Substring> = []
        return maps.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let fields = String(decoding: line, as: UTF8.self).split(separator: " ", maxSplits: 5)
            guard fields.count == 6 else { return nil }
            let file = fields[5].drop { $0 == " " }
            guard file.hasPrefix("/") else { return nil }
            let isBeginning = files.insert(file).inserted && UInt(fields[2], radix: 16) == 0
            guard fields[1] == "r-xp" || fields[1] == "r--p" && isBeginning else { return nil }
            let bounds = fields[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            return bounds.count == 2 && bounds[0] < bounds[1] ? bounds[0]..<bounds[1] : nil
        }
    }
}
