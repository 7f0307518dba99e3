import CLinux
import Glibc
import HTTP
import Posix
import TLS

/// The file with the key that encrypts secrets in the replicated state. It holds one line of Base64, as written by
/// `openssl rand -base64 32`, and operators may copy it between nodes.
struct EncryptionKeyFile {
    let path: String
    private(set) var key: SealingKey?
    /// The reason why an existing key file is unusable, with a command that helps to fix it.
    private(set) var problem: (what: String, command: String)?
    private var fingerprint: FileFingerprint?

    private static let maxBytes = 1024

    init(path: String) { self.path = path }

    /// Reloads the encryption key if its file has changed.
    mutating func refresh() {
        let current = FileFingerprint(path)
        guard current != fingerprint else { return }
        fingerprint = current
        (key, problem) = (nil, nil)
        var status = stat()
        guard stat(path, &status) == 0 else { return }
        guard status.st_mode & 0o007 == 0 else {
            return problem = ("every user of this machine can read \(path)", "chmod 600 \(path)")
        }
        do throws(SystemError) {
            let text = try readFile(path, limit: Self.maxBytes).filter { !" \r\n\t".utf8.contains($0) }
            key = Base64.standard.decode(text).flatMap { SealingKey(bytes: $0) }
            if key == nil { problem = ("\(path) is not a key of 32 bytes in Base64", "rm \(path)") }
        } catch { problem = ("\(error); \(error.hint)", "ls -l \(path)") }
    }

    /// Writes a new encryption key to the key file. The previous key is kept in a backup file in the same directory.
    mutating func replace(with key: SealingKey) throws(SystemError) {
        if let previous = self.key {
            try replaceFile("\(path).\(String(previous.id, radix: 16))", with: Self.text(of: previous))
        }
        if let slash = path.lastIndex(of: "/"), slash != path.startIndex { try makeDirectories(String(path[..<slash])) }
        try replaceFile(path, with: Self.text(of: key))
        refresh()
    }

    private static func text(of key: SealingKey) -> [UInt8] { Array("\(Base64.standard.encode(key.bytes))\n".utf8) }
}
