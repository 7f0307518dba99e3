import Model

/// The `cors` of a required policy, which a route may narrow but not widen.
struct RequiredCORS {
    /// Without `cors`, the backend's own headers would pass, so a route that allows no origin gets this one (RFC 6761).
    private static let unusedOrigin: String = "https://none.invalid"

    let required: JSON5Value

    /// Only what a route states itself counts, because the defaults of its `cors` are no decision of the team's.
    func narrowed(by own: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        // Released versions accept an invalid `cors` here, because they never read it.
        var scratchReader: SchemaReadingContext = reader
        guard required.content != .boolean(false), case .object = own.content,
            case .some = Schema<CORSPolicy?>.cors.read(own, &scratchReader)
        else { return required }
        func stated(_ key: String) -> JSON5Value? { own[key].flatMap { value in value.isInherited ? nil : value } }
        var result: JSON5Value = required
        if required.content == .boolean(true) { result.content = .object([]) }
        if stated("credentials")?.content == .boolean(false) {
            result = result.setting("credentials", to: .boolean(false))
        }
        for key in ["origins", "methods", "headers"] {
            guard let wanted = stated(key)?.listElements else { continue }
            let common: [JSON5Value] = Self.intersection(wanted, required[key]?.listElements ?? wanted) { entry in
                (key == "origins" ? Schema<String>.corsOrigin.read(entry, &scratchReader) : entry.string?.lowercased())
                    ?? ""
            }
            if common.isEmpty {
                reader.warnOfLockOut(
                    at: own.offset,
                    "admits nobody from other origins, because a required policy allows none of its cors.\(key)",
                    "remove cors from the route, so that the policy alone decides")
                let origin = JSON5Value(content: .string(Self.unusedOrigin), offset: own.offset, end: own.end)
                return result.setting("origins", to: .array([origin]))
            }
            result = result.setting(key, to: .array(common))
        }
        return result
    }

    private static func intersection(_ one: [JSON5Value], _ other: [JSON5Value], normalize: (JSON5Value) -> String)
        -> [JSON5Value]
    {
        typealias Entry = (value: JSON5Value, text: String)
        func isCovered(_ entry: Entry, by list: [Entry]) -> Bool { list.contains { covers($0.text, entry.text) } }
        let first: [Entry] = one.map { value in (value, normalize(value)) }
        let second: [Entry] = other.map { value in (value, normalize(value)) }
        let kept: [Entry] = first.filter { entry in isCovered(entry, by: second) }
        let added: [Entry] = second.filter { entry in isCovered(entry, by: first) && !isCovered(entry, by: kept) }
        return (kept + added).map(\.value)
    }

    /// Whether `pattern` matches all that `entry` does. Each may have one asterisk.
    private static func covers(_ pattern: String, _ entry: String) -> Bool {
        if pattern == "*" || pattern == entry || pattern == entry + ":*" { return true }
        let ends: [Substring] = pattern.split(separator: "*", omittingEmptySubsequences: false)
        guard ends.count == 2, entry.count >= pattern.count, entry.hasPrefix(ends[0]), entry.hasSuffix(ends[1]) else {
            return false
        }
        return pattern.contains("://*.") || !entry.dropFirst(ends[0].count).dropLast(ends[1].count).contains(".")
    }
}
