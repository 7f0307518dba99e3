import HTTP

extension Schema {
    /// Returns the schema of an object whose keys are statuses or ranges of them. The narrowest range comes first.
    ///
    /// - Parameter noun: What a key is called in messages, with its article.
    static func byStatus<Element: Sendable>(_ element: Schema<Element>, from lowest: Int, _ noun: String) -> Schema
    where Value == [(ClosedRange<Int>, Element)] {
        Schema<[SchemaDictionaryEntry<Element>]>.entries(
            of: element, maximumCount: 32,
            key: { text throws(SchemaValueError) in
                guard let range = ClosedRange(statuses: text), range.lowerBound >= lowest else {
                    throw SchemaValueError(
                        message: "\(quoted(text)) is not \(noun) or a range",
                        hint: "use one such as \"404\" or \"500-599\"")
                }
            }
        ).map { entries in
            entries.compactMap { entry in ClosedRange(statuses: entry.key).map { ($0, entry.value) } }
                .sorted { $0.0.count < $1.0.count }
        }.rule(
            { entries in
                let ranges = entries.map(\.0)
                return !ranges.indices.contains { index in
                    ranges[..<index].contains { $0.count == ranges[index].count && $0.overlaps(ranges[index]) }
                }
            }, message: "two ranges of the same size overlap", hint: "make one of them narrower")
    }
}
