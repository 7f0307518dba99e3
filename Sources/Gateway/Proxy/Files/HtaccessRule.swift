/// What an Apache `.htaccess` file says about access to its directory. Applications such as DokuWiki rely on one to keep
/// their data private.
enum HtaccessRule {
    case deniesEveryone
    /// Clients need a password or a listed address, which only the rules of a route can check.
    case admitsKnownClients
    /// Some requests of unknown clients are admitted, under conditions that the gateway does not evaluate.
    case admitsSome
    /// The file exists, but is too large or out of the gateway's reach.
    case unreadable

    static let fileName = ".htaccess"
    static let maxBytes = 256 << 10

    /// Returns nil if the file leaves the decision to the parent directory.
    init?(_ bytes: [UInt8]) {
        var isDenied = false
        var hasGrant: Bool = false
        var requiresKnownClient: Bool = false
        var isAnySatisfying: Bool = false
        // Each open section has an entry, which is true if it applies to all requests.
        var sections: [Bool] = []
        for line in String(decoding: bytes, as: UTF8.self).lowercased().split(whereSeparator: \.isNewline) {
            let words = line.split { $0.isWhitespace || $0 == ">" || $0 == "\"" || $0 == "\u{feff}" }
            guard let directive = words.first else { continue }
            if directive.hasPrefix("</") {
                _ = sections.popLast()
            } else if directive.hasPrefix("<") {
                sections.append(Self.appliesToAllRequests(words))
            } else if Self.denials.contains(where: { words.starts(with: $0) }) {
                isDenied = isDenied || !sections.contains(false)
            } else if directive == "require" || directive == "allow",
                !words.dropFirst().allSatisfy(Self.localGrantWords.contains)
            {
                guard Self.namesClients(words) else {
                    self = .admitsSome
                    return
                }
                hasGrant = true
                requiresKnownClient = requiresKnownClient || directive == "require" && !sections.contains(false)
            } else if directive == "require" {
                // Only local clients are granted access, which refuses all others.
                isDenied = isDenied || !sections.contains(false)
            } else if words == ["satisfy", "any"] {
                isAnySatisfying = true
            }
        }
        guard isDenied || hasGrant else { return nil }
        let isRestricted: Bool = isDenied || requiresKnownClient && !isAnySatisfying
        self = !hasGrant ? .deniesEveryone : isRestricted ? .admitsKnownClients : .admitsSome
    }

    /// Returns why a route must not serve the directory, or nil if it may.
    ///
    /// - Parameter checksClients: Whether the route itself admits only known clients.
    func refusal(checksClients: Bool) -> String? {
        switch self {
        case .deniesEveryone: "denies everyone; set ignoreHtaccess to serve it"
        case .admitsKnownClients where !checksClients:
            "asks for a password or an address; give the directory a route with auth or allow, or set ignoreHtaccess"
        case .unreadable: "cannot be read; check its permissions, link target and size, or set ignoreHtaccess"
        case .admitsKnownClients, .admitsSome: nil
        }
    }

    /// Whether a `Require` or `Allow` is for certain users or addresses.
    private static func namesClients(_ grant: [Substring]) -> Bool {
        if grant[0] == "allow" { return !grant.contains { $0 == "all" || $0.hasPrefix("env=") } }
        return !["all", "env", "expr", "method", "not"].contains(grant[1])
    }

    private static func appliesToAllRequests(_ section: [Substring]) -> Bool {
        let argument: Substring = section.last ?? ""
        return switch section.first {
        // A fallback for a missing module is not meant for a working site, unless it is the syntax of an older Apache.
        case "<ifmodule": !argument.hasPrefix("!") || argument.hasPrefix("!mod_authz") || argument.hasPrefix("!authz")
        case "<ifversion", "<requireall", "<requireany": true
        case "<files", "<filesmatch": ["*", "*.*", ".", ".*", "^.*", "^.*$", ".+"].contains(argument)
        case "<limit": section.contains("get")
        default: false
        }
    }

    private static let denials: [[Substring]] = [
        ["require", "all", "denied"], ["deny", "from", "all"], ["order", "allow,deny"],
    ]
    /// A grant that has only these words admits no remote client.
    private static let localGrantWords: Set<Substring> = [
        "from", "ip", "none", "local", "localhost", "127.0.0.1", "::1",
    ]
}
