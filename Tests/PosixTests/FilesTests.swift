import Glibc
import Posix
import Testing

@Suite struct FilesTests {
    /// Calls `body` with the path of a temporary directory, which is removed afterwards.
    private func withDirectory(_ body: (String) throws -> Void) throws {
        var template = Array("/tmp/gwnode-posix-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        let directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        defer { _ = try? ChildProcess("/bin/rm", ["-rf", directory]).wait() }
        try body(directory)
    }

    @Test func replacedFileIsReadBackCompletely() throws {
        try withDirectory { directory in
            let path = "\(directory)/a"
            let bytes = (0..<200_000).map { UInt8(truncatingIfNeeded: $0) }
            try replaceFile(path, with: [1])
            try replaceFile(path, with: bytes)
            #expect(try readFile(path, limit: bytes.count) == bytes)
            let tooLong = #expect(throws: SystemError.self) { try readFile(path, limit: bytes.count - 1) }
            #expect(tooLong?.code == EFBIG)
        }
    }

    /// A hard link or symbolic link planted at the temporary file's path must not receive the new contents.
    @Test func replaceFileDoesNotWriteThroughLinks() throws {
        try withDirectory { directory in
            try replaceFile("\(directory)/stranger", with: [1])
            for path in ["\(directory)/a", "\(directory)/b"] {
                try #require(
                    path.hasSuffix("a")
                        ? link("\(directory)/stranger", path + ".new") == 0
                        : symlink("\(directory)/stranger", path + ".new") == 0)
                try replaceFile(path, with: [2, 3])
                #expect(try readFile(path, limit: 9) == [2, 3])
                #expect(try readFile("\(directory)/stranger", limit: 9) == [1])
            }
        }
    }

    @Test func onlyRegularFilesAreRead() throws {
        try withDirectory { directory in
            try #require(mkfifo("\(directory)/pipe", 0o600) == 0)
            for path in ["\(directory)/pipe", "/dev/zero"] {
                let error = #expect(throws: SystemError.self) { try readFile(path, limit: 9) }
                #expect(error?.description == "read \(path): Not a regular file")
            }
            let error = #expect(throws: SystemError.self) { try readFile(directory, limit: 9) }
            #expect(error?.code == EISDIR)
            try replaceFile("\(directory)/file", with: [1])
            try #require(symlink("file", "\(directory)/link") == 0)
            #expect(try readFile("\(directory)/link", limit: 9) == [1])
        }
    }

    @Test func makeDirectoriesCreatesParents() throws {
        try withDirectory { directory in
            try makeDirectories("\(directory)/a/b/c")
            try makeDirectories("\(directory)/a/b/c")
            try replaceFile("\(directory)/a/b/c/file", with: [1])
            #expect(throws: SystemError.self) { try makeDirectories("\(directory)/a/b/c/file/d") }
        }
    }

    @Test func errorsIncludeThePathAndAHint() {
        let error = #expect(throws: SystemError.self) { try readFile("/nonexistent/x", limit: 1) }
        #expect(error?.description == "open /nonexistent/x: No such file or directory")
        #expect(error?.hint == "check the path")
        #expect(SystemError("bind", "0.0.0.0:80", code: EACCES).hint.contains("CAP_NET_BIND_SERVICE"))
        #expect(SystemError("open", "/etc/x", code: EACCES).hint == "give this user permission to access it")
    }
}
