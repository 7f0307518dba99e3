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

    /// Resolving one component at a time must give what the kernel gives.
    @Test func directoryIsNeverLeftWithOrWithoutOpenat2() throws {
        try withDirectory { top in
            try makeDirectories("\(top)/root/d/d")
            for name in ["f", "root/f", "root/d/f"] { try replaceFile("\(top)/\(name)", with: []) }
            let links = [
                "up": "..", "d/up": "..", "in": "d/d/../f", "d/in": "d/", "out": "../root/f", "abs": "\(top)/f",
                "loop": "loop",
            ]
            for (name, target) in links { try #require(symlink(target, "\(top)/root/\(name)") == 0) }
            func resolve(_ path: String, usesOpenat2: Bool) -> Result<ino_t, SystemError> {
                Result { () throws(SystemError) in
                    let file = try Directory("\(top)/root", usesOpenat2: usesOpenat2).open(Array(path.utf8))
                    var status = stat()
                    fstat(file.raw, &status)
                    withExtendedLifetime(file) {}
                    return status.st_ino
                }
            }
            for path in ["../f", "up/f", "d/up/up/f", "out", "abs", "\(top)/f"] {
                #expect(resolve(path, usesOpenat2: false) == .failure(SystemError("open", path, code: EXDEV)))
            }
            #expect(try resolve("in", usesOpenat2: false).get() == resolve("d/f", usesOpenat2: false).get())
            let names = ["d", "d", "f", ".", "..", "", "up", "in", "out", "abs", "loop", "none"]
            var random = RandomSource(seed: 1)
            for _ in 0..<3000 {
                let path = (0...random.below(4)).map { _ in names.randomElement(using: &random)! }.joined(
                    separator: "/")
                #expect(resolve(path, usesOpenat2: false) == resolve(path, usesOpenat2: true), "\(path)")
            }
        }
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
        let user = ProcessUser.name(of: geteuid()) ?? "\(geteuid())"
        #expect(SystemError("open", "/etc/x", code: EACCES).hint.hasPrefix("give the user \(user) "))
    }

    @Test func hintsOfTheServiceNameItsGroupAndDirectories() {
        let environment = ["STATE_DIRECTORY": "/var/lib/gwnode:/var/lib/more", "LOGS_DIRECTORY": "/var/log/gwnode"]
        let service = ProcessUser(name: "gwnode") { environment[$0] }
        #expect(service.permissionHint.hasPrefix("give the user gwnode or the group gwnode-keys permission"))
        #expect(service.readOnlyHint.contains("writes only to /var/lib/gwnode, /var/lib/more, /var/log/gwnode;"))
        let other = ProcessUser(name: "eva") { environment[$0] }
        #expect(other.permissionHint == "give the user eva permission to access it")
    }
}
