import CLinux
import Glibc

/// An open directory from which paths are resolved without ever leaving it.
///
/// Symbolic links are followed as long as they stay inside. An absolute link, or a `..` that leads out, fails with
/// EXDEV.
public struct Directory: ~Copyable {
    private static let maxLinks = 40
    private static let directoryFlags = clinux_o_path | O_DIRECTORY | O_CLOEXEC
    /// Without O_NONBLOCK, opening a FIFO would wait for a writer.
    private static let readFlags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC

    private let descriptor: FileDescriptor
    private let usesOpenat2: Bool

    /// - Parameter usesOpenat2: If false, paths are resolved as on a system without openat2(2).
    public init(_ path: String, usesOpenat2: Bool = true) throws(SystemError) {
        let raw = retryingOnInterrupt { Glibc.open(path, Self.directoryFlags) }
        guard raw >= 0 else { throw SystemError("open", path) }
        self.init(FileDescriptor(owning: raw), usesOpenat2: usesOpenat2)
    }

    private init(_ descriptor: consuming FileDescriptor, usesOpenat2: Bool) {
        self.descriptor = descriptor
        self.usesOpenat2 = usesOpenat2
    }

    public func subdirectory(_ path: [UInt8]) throws(SystemError) -> Directory {
        Directory(try open(path, flags: Self.directoryFlags), usesOpenat2: usesOpenat2)
    }

    /// Opens a file of any type for reading.
    public func open(_ path: [UInt8]) throws(SystemError) -> FileDescriptor { try open(path, flags: Self.readFlags) }

    private func open(_ path: [UInt8], flags: Int32) throws(SystemError) -> FileDescriptor {
        var result = -ENOSYS
        if usesOpenat2 { result = Self.call(on: path) { clinux_open_beneath(descriptor.raw, $0, flags) } }
        // Seccomp filters that predate openat2 return EPERM. The kernel returns EAGAIN if any file was renamed while it
        // resolved a `..`.
        if [-ENOSYS, -EPERM, -EAGAIN].contains(result) { result = walk(path, flags: flags) }
        guard result >= 0 else { throw SystemError("open", String(decoding: path, as: UTF8.self), code: -result) }
        return FileDescriptor(owning: result)
    }

    /// Opens one component at a time, and returns a descriptor or a negated errno. The kernel never follows a link or a
    /// `..` here, so a directory that is replaced meanwhile cannot lead outside.
    private func walk(_ path: [UInt8], flags: Int32) -> Int32 {
        guard var pending = Self.reversedComponents(of: path) else { return -EXDEV }
        var (entered, links) = ([Int32](), 0)
        var target = [UInt8](repeating: 0, count: Int(PATH_MAX))
        defer { for directory in entered { close(directory) } }
        while let name = pending.popLast() {
            if name.isEmpty || name.elementsEqual(".".utf8) { continue }
            if name.elementsEqual("..".utf8) {
                guard let left = entered.popLast() else { return -EXDEV }
                close(left)
                continue
            }
            let current = entered.last ?? descriptor.raw
            let count = Self.call(on: name) { Int32(readlinkat(current, $0, &target, Int(PATH_MAX))) }
            if count >= 0 {
                links += 1
                guard links <= Self.maxLinks else { return -ELOOP }
                guard let components = Self.reversedComponents(of: Array(target[..<Int(count)])) else { return -EXDEV }
                pending += components
                continue
            }
            let componentFlags = (pending.isEmpty ? flags : Self.directoryFlags) | O_NOFOLLOW
            let opened = Self.call(on: name) { openat(current, $0, componentFlags) }
            if opened < 0 || pending.isEmpty { return opened }
            entered.append(opened)
        }
        return Self.call(on: []) { openat(entered.last ?? descriptor.raw, $0, flags) }
    }

    /// Returns nil for an absolute path.
    private static func reversedComponents(of path: [UInt8]) -> [[UInt8]]? {
        let slash = UInt8(ascii: "/")
        if path.first == slash { return nil }
        return path.split(separator: slash, omittingEmptySubsequences: false).reversed().map(Array.init)
    }

    /// Makes a system call with `path`, or with `.` if that is empty. Returns its result or a negated errno.
    private static func call(on path: [UInt8], _ body: (UnsafePointer<CChar>) -> Int32) -> Int32 {
        let text = (path.isEmpty ? Array(".".utf8) : path).map { CChar(truncatingIfNeeded: $0) } + [0]
        return text.withUnsafeBufferPointer { text in
            let result = retryingOnInterrupt { body(text.baseAddress!) }
            return result < 0 ? -errno : result
        }
    }
}
