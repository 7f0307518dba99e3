import Posix
import TLS

/// Reads the HMAC key for ACME external account binding from a file.
package enum ExternalAccountKey {
    private static let limit = 4096

    package static func read(_ path: String) throws(TLSError) -> [UInt8] {
        let text: [UInt8]
        do throws(SystemError) { text = try readFile(path, limit: limit) } catch {
            throw TLSError("\(error); \(error.cure)")
        }
        let letters = text.filter { !" \r\n\t=".utf8.contains($0) }
        guard !letters.isEmpty, let key = Base64.url.decode(letters) else {
            throw TLSError("\(path): not a Base64url-encoded key")
        }
        return key
    }
}
