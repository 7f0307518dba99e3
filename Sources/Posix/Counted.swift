/// Formats a count with the singular or plural form of a noun: `1 key`, `2 keys`.
public func counted(_ count: some BinaryInteger, _ noun: String, plural: String? = nil) -> String {
    let word = count == 1 ? noun : plural ?? "\(noun)s"
    return "\(count) \(word)"
}
