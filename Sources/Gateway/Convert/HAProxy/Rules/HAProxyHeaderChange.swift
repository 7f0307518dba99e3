/// A rule that sets, adds or removes a header, in the current spelling or an old one.
struct HAProxyHeaderChange {
    let change: HeaderChanges.Change
    let name: String
    /// Nil if the value has no equivalent.
    let template: String?

    static let verbs: [String] = ["set-header", "add-header", "del-header"]

    /// Returns nil for any other rule.
    static func parse(_ line: Directive, _ format: LogFormat) throws(Unsupported) -> Self? {
        let words = line.wordsBeforeCondition
        let first = line.value
        switch line.name.words.last {
        case "set-header" where words.count == 2:
            return Self(change: .set, name: first, template: format.template(words[1]))
        case "add-header" where words.count == 2:
            return Self(change: .add, name: first, template: format.template(words[1]))
        case "del-header" where words.count == 1: return Self(change: .remove, name: first, template: "")
        case "del-header" where words.dropFirst() == ["-m", "beg"]:
            return Self(change: .remove, name: first + "*", template: "")
        case "set-header", "add-header", "del-header": throw .arguments
        case "reqadd", "rspadd":
            guard words.count == 1 else { throw .arguments }
            let name = first.prefix { $0 != ":" }
            let value = first.dropFirst(name.count + 1).drop { $0 == " " }
            return Self(change: .add, name: String(name), template: literalTemplate(value))
        case "reqdel", "reqidel", "rspdel", "rspidel":
            let name = first.dropFirst().prefix { $0.isLetter || $0.isNumber || $0 == "-" }
            let rest = first.dropFirst(name.count + 1)
            guard first.hasPrefix("^"), [":", ":.*", ": .*", ":.*$"].contains(rest) else { throw .arguments }
            return Self(change: .remove, name: String(name), template: "")
        default: return nil
        }
    }
}
