import CLinux
import Glibc
import Posix

/// The bearer token that admin API clients present. It is read from a file that only its owner can read.
package struct AdminToken: Equatable, Sendable {
    /// The allowed token lengths in bytes. A shorter token could be guessed.
    package static let allowedLengths = 16...512

    package let text: String

    /// Returns nil unless `text` has an allowed length and consists of visible ASCII, so that it is valid in a header
    /// field.
    package init?(_ text: String) {
        guard Self.allowedLengths.contains(text.utf8.count), text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else {
            return nil
        }
        self.text = text
    }

    /// Reads the token from a file that contains nothing else except surrounding whitespace.
    package init(file path: String, allowsPipes: Bool = false) throws(AdminTokenError) {
        let bytes: [UInt8]
        var status = stat()
        do throws(SystemError) {
            guard stat(path, &status) == 0 else { throw SystemError("open", path) }
            bytes = try readFile(path, limit: 4096, allowsPipes: allowsPipes)
        } catch {
            throw .system(error)
        }
        guard Self.hasSafePermissions(status) else { throw .readableByOthers(path, status.st_mode & 0o777) }
        let tokens = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard tokens.count == 1, let token = AdminToken(String(tokens[0])) else { throw .unusable(path) }
        self = token
    }

    /// Returns whether only the file's owner has access. A file that root owns may also be readable by a group, such as
    /// that of the packaged service, which owns no files itself.
    private static func hasSafePermissions(_ status: stat) -> Bool {
        let isSharedByRoot = status.st_uid == 0 && status.st_gid != 0
        return status.st_mode & (isSharedByRoot ? 0o037 : 0o077) == 0
    }

    /// Returns whether an `Authorization` value carries this token. The comparison takes constant time, so that the
    /// token cannot be guessed byte by byte.
    package func isPresented(by authorization: String?) -> Bool {
        guard let credentials = Self.credentials(in: authorization) else { return false }
        let presented = Array(credentials.utf8)
        let expected = Array(text.utf8)
        var difference = UInt8(presented.count == expected.count ? 0 : 1)
        for index in expected.indices {
            difference |= expected[index] ^ (index < presented.count ? presented[index] : 0)
        }
        return difference == 0
    }

    /// Returns the bearer token in an `Authorization` value (RFC 6750, section 2.1), or nil if there is none.
    static func credentials(in authorization: String?) -> String? {
        guard let authorization, authorization.prefix(scheme.count).lowercased() == scheme else { return nil }
        return String(authorization.dropFirst(scheme.count))
    }

    private static let scheme = "bearer "
}

package enum AdminTokenError: Error, Equatable, Sendable, CustomStringConvertible {
    case system(SystemError)
    case readableByOthers(String, mode_t)
    case unusable(String)

    package var description: String {
        switch self {
        case .system(let error): "the token file: \(error); \(error.hint)"
        case .readableByOthers(let path, let mode):
            "the token file \(path) has mode \(String(mode, radix: 8)), so other users can access it; chmod 600 it"
        case .unusable(let path):
            "the token file \(path) holds no token; put \(AdminToken.allowedLengths.lowerBound) to "
                + "\(AdminToken.allowedLengths.upperBound) visible ASCII characters in it, e.g. with `openssl rand -hex 32`"
        }
    }
}
