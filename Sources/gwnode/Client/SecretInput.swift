import Glibc
import Node
import TLS

/// Reads confidential values, which never come from the command line, because other users can see that.
enum SecretInput {
    private static let maxFileBytes = 64 << 10

    /// Reads text from a file or standard input, without its final line break. On a terminal, it prompts instead.
    ///
    /// - Parameter isNew: Whether to ask twice, because nothing else would reveal a typing error.
    static func read(_ noun: String, from path: String, isNew: Bool) throws(CommandError) -> String {
        if path == CommandLineFileIO.standardStream, isatty(STDIN_FILENO) == 1 {
            let text = PasswordPrompt.readWithoutEcho("Enter the \(noun): ")
            guard !isNew || PasswordPrompt.readWithoutEcho("Repeat the \(noun): ") == text else {
                throw CommandError(.failure, "the two entries do not match; nothing was changed")
            }
            return text
        }
        let name = CommandLineFileIO.displayName(of: path)
        guard var text = String(validating: try CommandLineFileIO.read(path, limit: maxFileBytes), as: UTF8.self) else {
            throw CommandError(.failure, "\(name) is not UTF-8 text; encode a binary \(noun) in Base64")
        }
        if text.last == "\n" || text.last == "\r\n" { text.removeLast() }
        guard !text.isEmpty else { throw CommandError(.failure, "\(name) is empty; it must contain the \(noun)") }
        return text
    }

    static func encryptionKey(in path: String) throws(CommandError) -> SealingKey {
        guard let key = EncryptionKeyFile.key(in: try CommandLineFileIO.read(path, limit: maxFileBytes)) else {
            let name = CommandLineFileIO.displayName(of: path)
            throw CommandError(.failure, "\(name) is not a key of 32 bytes in Base64; use a copy of encryption.key")
        }
        return key
    }
}
