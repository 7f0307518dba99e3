import HTTP
import Model
import Posix

/// Builds hints for invalid values that are valid in other gateways, or that were damaged by copying.
enum ForeignValueHints {
    /// Returns the hint for a value that its schema has rejected, or nil if there is no specific one.
    ///
    /// - Parameter keys: The keys that lead to the value, outermost first.
    static func hint(for node: JSON5Value, at keys: [String]) -> String? {
        guard let key = keys.last else { return nil }
        if case .boolean(let isOn) = node.content { return hint(forSwitch: isOn, of: key, in: keys) }
        guard let text = node.string, text.utf8.count <= 1024 else { return nil }
        if let hint = hint(forCharactersIn: text) ?? hint(forVariable: text) { return hint }
        if keys == ["routes", "path"] { return ForeignPathHints.hint(for: text) }
        if keys == ["routes", "host"] { return hint(forHost: text) }
        if let keyword = keywords[key]?[text.lowercased().filter { !"_- ".contains($0) }] {
            return "use \(quoted(keyword))"
        }
        return hint(for: text, of: key, in: keys)
    }

    private static func hint(forSwitch isOn: Bool, of key: String, in keys: [String]) -> String? {
        switch (keys.first, key) {
        case ("upstreams", "health"): isOn ? "use a path such as \"/health\"" : "use { type: \"none\" }"
        case ("upstreams", "tls"): isOn ? "use tls: {}" : "omit tls for plain HTTP"
        case ("listeners", "tls"): isOn ? "use tls: { certificates: […] } or { acme: … }" : "omit tls for plain HTTP"
        case ("accessLog", "accessLog"): isOn ? "use { to: \"stdout\" }" : "use { to: \"off\" }"
        case (_, "auth"): isOn ? "use \"basic\", \"key\" or the name of an auth provider" : "use [] for a public route"
        default: nil
        }
    }

    private static func hint(forCharactersIn text: String) -> String? {
        for scalar in text.unicodeScalars where !scalar.isASCII {
            switch scalar.properties.generalCategory {
            case .format: return "delete the invisible character \(scalar.codePoint)"
            case .spaceSeparator: return "it contains the special space \(scalar.codePoint); retype it"
            case .dashPunctuation: return "replace the dash \(scalar.codePoint) with a plain hyphen"
            default: continue
            }
        }
        let hasOuterSpace = text.first?.isWhitespace == true || text.last?.isWhitespace == true
        return hasOuterSpace ? "delete the space at its start or end" : nil
    }

    /// Recognizes the shell's `$NAME`, Caddy's `{$NAME}` and `{env.NAME}`, and Windows' `%NAME%`.
    private static func hint(forVariable text: String) -> String? {
        for (prefix, suffix) in [("$", ""), ("{$", "}"), ("{env.", "}"), ("%", "%")]
        where text.hasPrefix(prefix) && text.hasSuffix(suffix) {
            let name = text.dropFirst(prefix.count).dropLast(suffix.count)
            if name.first?.isUppercase == true, name.utf8.allSatisfy({ $0.isASCIILetterOrDigit || $0 == 0x5f }) {
                return "write an environment variable as ${\(name)}"
            }
        }
        return nil
    }

    private static func hint(forHost text: String) -> String? {
        if text.hasPrefix("."), isHostName(text.dropFirst()) {
            return "use [\(quoted(String(text.dropFirst()))), \(quoted("*" + text))]"
        }
        if text.contains("(`") { return "use the bare name, such as \"example.org\", and put a path in path" }
        if text.contains("/") { return "use only the host name; put the path in path, and TLS in a listener" }
        if text.hasPrefix("~") || text.dropFirst().contains("*") {
            return "the only pattern is a leading \"*.\"; list other names in an array"
        }
        if !text.utf8.allSatisfy({ $0 < 0x80 }) { return "use the name's ASCII form (Punycode), which has xn--" }
        return hint(forList: text)
    }

    private static func hint(forList text: String) -> String? {
        let items = text.split { $0 == " " || $0 == "," || $0 == "|" }
        guard items.count > 1 else { return nil }
        return "use an array, such as [\(items.prefix(2).map { quoted(String($0)) }.joined(separator: ", "))]"
    }

    private static func hint(for text: String, of key: String, in keys: [String]) -> String? {
        let isEveryone = ["all", "any", "*", "0.0.0.0/0", "::/0"].contains(text)
        switch key {
        case "allow" where isEveryone: return "omit allow, or write allow: [] to lift an inherited list"
        case "deny" where isEveryone:
            return
                "allow already rejects the clients that it does not list; to reject all, respond with 403"
        case "allow", "deny", "trustedProxies", "methods", "auth", "origins", "types", "encodings":
            return hint(forList: text)
        case "port" where text.contains("ssl"): return "use a number, and set tls on the listener"
        case "port" where text.contains(":"): return "use a number, and put the address into the listener's addresses"
        case "requests" where text.contains("/"): return "use a number and a period, as in requests: 10, per: \"1s\""
        case "address" where text.contains(" "):
            return "use only the address; options are keys, as in { address: \"192.0.2.10:8080\", weight: 2 }"
        case "protocol" where text == "https": return "set tls: {} on the upstream, or write its backends as https URLs"
        case "algorithm" where text == "cookie" || text == "sticky": return "set sticky on the upstream"
        case "accessLog" where keys.count == 1:
            return text.hasPrefix("/")
                ? "use { to: \"file\", path: \(quoted(text)) }" : "use { to: \"stdout\" } or { to: \"off\" }"
        case "redirect": return "use { to: \(quoted(text)) }"
        default: return nil
        }
    }

    /// gwnode's keywords by key, and then by another gateway's keyword in lowercase without `_`, `-` and spaces.
    private static let keywords: [String: [String: String]] = [
        "algorithm": [
            "rr": "round-robin", "wrr": "round-robin", "staticrr": "round-robin",
            "leastconn": "least-connections", "leastrequest": "least-request-p2c", "p2c": "least-request-p2c",
            "randomtwo": "least-request-p2c", "randomchoose": "least-request-p2c", "source": "ip-hash",
            "hash": "ip-hash", "clientiphash": "ip-hash", "consistenthashing": "ip-hash", "ringhash": "ip-hash",
            "maglev": "ip-hash", "latency": "peak-ewma", "leasttime": "peak-ewma", "ewma": "peak-ewma",
        ],
        "protocol": ["h2": "http2", "h2c": "http2", "grpc": "http2", "http": "http1", "http/1.1": "http1"],
        "minimumVersion": [
            "tlsv1.2": "1.2", "tls1.2": "1.2", "versiontls12": "1.2",
            "tlsv1.3": "1.3", "tls1.3": "1.3", "versiontls13": "1.3",
        ],
        "by": ["ip": "address", "src": "address", "$remoteaddr": "address", "$binaryremoteaddr": "address"],
        "logLevel": ["warn": "warning", "notice": "info", "err": "error", "trace": "debug"],
    ]
}
