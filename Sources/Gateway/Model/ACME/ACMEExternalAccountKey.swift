import HTTP
import Posix
import TLS

/// Reads the HMAC key for ACME external account binding from a file.
package enum ACMEExternalAccountKey {
    private static let maxFileBytes = 4096

    package static func read(_ path: String) throws(TLSError) -> [UInt8] {
        let text: [UInt8]
        do throws(SystemError) { text = try readFile(path, limit: maxFileBytes) } catch {
            throw TLSError("\(error); \(error.hint)")
        }
        let encoded = text.filter { !" \r\n\t=".utf8.contains($0) }
        guard !encoded.isEmpty, let key = Base64.url.decode(encoded) else {
            throw TLSError("\(path): not a Base64url-encoded key")
        }
        return key
    }
}
