/// The keywords of a line such as `bind` or `server`. Those that nobody takes make the line unconverted.
struct Keywords {
    private var values: [String: [String]] = [:]

    init(_ words: some Collection<String>, withValues valued: [String]) {
        var rest = words[...]
        while let word = rest.popFirst() {
            if let negated = word == "enabled" ? "disabled" : word.removing(prefix: "no-"),
                values.removeValue(forKey: negated) != nil
            {
                continue
            }
            values[word, default: []].append(valued.contains(word) ? rest.popFirst() ?? "" : "")
        }
    }

    mutating func takeAll(_ keyword: String) -> [String] { values.removeValue(forKey: keyword) ?? [] }
    mutating func take(_ keyword: String) -> String? { takeAll(keyword).last }
    mutating func has(_ keyword: String) -> Bool { take(keyword) != nil }
    mutating func number(_ keyword: String) throws(Unsupported) -> Int? { try take(keyword).map(Int.init(word:)) }

    func requireNoOthers(than needless: [String] = []) throws(Unsupported) {
        let others = values.keys.filter { !needless.contains($0) }
        guard let other = others.min() else { return }
        // Any other word might be a password.
        let mayHaveDigits = ["no-", "force-", "send-"].contains(where: other.hasPrefix)
        let isKeyword =
            other.count < 24 && other.allSatisfy { $0.isLowercase || "-_".contains($0) || mayHaveDigits && $0.isNumber }
        throw isKeyword ? Unsupported("`\(other)` is not converted; see docs/start/coming-from.md") : .arguments
    }
}
