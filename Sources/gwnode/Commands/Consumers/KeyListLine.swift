/// The meaning of a line in a list of API keys. A heading that is taken for a consumer would give it a key that anybody
/// can guess, such as `client_secret`, and a consumer that is taken for a heading would be lost.
enum KeyListLine {
    case heading, consumer, ambiguous

    private static let nameWords = [
        "name", "user", "consumer", "client", "customer", "partner", "tenant", "service", "id", "application", "app",
        "email", "account", "login",
    ]
    private static let keyWords = [
        "keys", "key", "secret", "token", "password", "credentials", "credential", "value", "api", "access", "auth",
        "x",
    ]

    init(name: String, key: String) {
        let digits = key.count(where: \.isNumber)
        let isNameATitle = Self.consists(name, of: Self.nameWords)
        let isKeyATitle = Self.consists(key, of: Self.keyWords + (isNameATitle ? Self.nameWords : []))
        if digits == 0 {
            self = isKeyATitle ? .heading : .ambiguous
        } else {
            // Titles such as `oauth2_token` and `Key (base64)` have a few digits, and only at the end of a word.
            let isRandom = digits > 4 || zip(key, key.dropFirst()).contains { $0.isNumber && $1.isLowercase }
            // Others, such as `m2m_token`, name what they are. A key without letters may be the date of an export.
            let namesAKey =
                digits <= 4 && !key.contains(":")
                && ["key", "token", "secret"].contains { key.lowercased().hasSuffix($0) }
            self = isRandom && !namesAKey && key.contains(where: \.isLetter) ? .consumer : .ambiguous
        }
    }

    private static func consists(_ text: String, of words: [String]) -> Bool {
        var rest = text.lowercased().filter { !" _-".contains($0) }[...]
        while let word = words.first(where: { rest.hasPrefix($0) }) { rest.removeFirst(word.count) }
        return rest.isEmpty && !text.isEmpty
    }
}
