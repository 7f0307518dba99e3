import Glibc
import Node
import Posix
import Testing
import gwnode

@Suite struct FileIOTests {
    private func withDirectory(_ body: (String) throws -> Void) throws {
        var template = Array("/tmp/gwnode-file-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        let directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        defer { _ = try? ChildProcess("/bin/rm", ["-rf", directory]).wait() }
        try body(directory)
    }

    private func fileType(_ path: String) -> mode_t {
        var status = stat()
        return lstat(path, &status) == 0 ? status.st_mode & S_IFMT : 0
    }

    @Test func linksAreFollowed() throws {
        try withDirectory { directory in
            try #require(mkdir("\(directory)/disk", 0o700) == 0)
            try #require(symlink("disk/backup", "\(directory)/latest") == 0)
            for bytes in [[1, 2], [3]] as [[UInt8]] {
                try CommandLineFileIO.write(bytes, to: "\(directory)/latest")
                #expect(fileType("\(directory)/latest") == S_IFLNK)
                #expect(try readFile("\(directory)/disk/backup", limit: 9) == bytes)
            }
            try #require(symlink("loop", "\(directory)/loop") == 0)
            #expect(throws: CommandError.self) { try CommandLineFileIO.write([1], to: "\(directory)/loop") }
        }
    }

    @Test func writesToPipesAndDevicesInPlace() throws {
        try withDirectory { directory in
            let pipe = "\(directory)/pipe"
            try #require(mkfifo(pipe, 0o600) == 0)
            // Opening the FIFO with O_RDWR does not block, and gives the writer a reader immediately.
            let reader = FileDescriptor(owning: open(pipe, O_RDWR))
            try CommandLineFileIO.write([7, 8, 9], to: pipe)
            var buffer = [UInt8](repeating: 0, count: 9)
            #expect(read(reader.raw, &buffer, buffer.count) == 3 && buffer.starts(with: [7, 8, 9]))
            #expect(fileType(pipe) == S_IFIFO)
            try CommandLineFileIO.write([1], to: "/dev/null")
            #expect(fileType("/dev/null") == S_IFCHR)
        }
    }

    @Test func directoriesAreRefused() throws {
        try withDirectory { directory in
            #expect(throws: CommandError.self) { try CommandLineFileIO.write([1], to: directory) }
            #expect(fileType(directory) == S_IFDIR)
        }
    }
}
