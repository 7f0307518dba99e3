import Glibc
import Posix

/// An open regular file. Only disk threads read it, but any thread may release it.
final class OpenFile: Sendable {
    let version: FileVersion
    /// The path under which the file was opened, for messages.
    let path: String
    private let descriptor: Int32
    private let quota: SharedQuota
    private let disk: DiskThreadPool

    init(
        _ file: consuming FileDescriptor, _ version: FileVersion, path: String, quota: SharedQuota, disk: DiskThreadPool
    )
        throws(SystemError)
    {
        guard quota.reserve(1) else { throw SystemError("open", code: EMFILE) }
        descriptor = file.take()
        self.version = version
        self.path = path
        self.quota = quota
        self.disk = disk
    }

    deinit { disk.close(descriptor) { [quota] in quota.release(1) } }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) throws(SystemError) {
        try version.read(descriptor, into: buffer, at: offset)
    }
}
