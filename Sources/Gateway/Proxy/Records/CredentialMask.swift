import HTTP

/// Hides the values of URL parameters whose names suggest a credential.
enum CredentialMask {
    private static let words = [
        "assertion", "auth", "code", "cred", "hmac", "jwt", "key", "pass", "pwd", "saml", "secret", "sess", "sig",
        "ticket", "token",
    ]

    static func query(_ query: String) -> String {
        split(query, at: "&").map(parameter).joined(separator: "&")
    }

    /// Masks the parameters of segments, such as the `;jsessionid=` of servlet containers.
    static func path(_ path: String) -> String {
        guard path.utf8.contains(UInt8(ascii: ";")) else { return path }
        let segments = split(path, at: "/").map { segment -> String in
            let pieces = split(segment, at: ";")
            return ([pieces[0]] + pieces.dropFirst().map(parameter)).joined(separator: ";")
        }
        return segments.joined(separator: "/")
    }

    private static func parameter(_ text: String) -> String {
        // A value can hold further parameters, as a URL to return to does, so all that precedes the last one counts.
        let names = split(PercentEncoding.decode(text) ?? text, at: "=").dropLast().joined(separator: "=").lowercased()
        return words.contains { names.contains($0) } ? "\(split(text, at: "=")[0])=***" : text
    }

    private static func split(_ text: String, at separator: Unicode.Scalar) -> [String] {
        text.utf8.split(separator: UInt8(ascii: separator), omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
    }
}
