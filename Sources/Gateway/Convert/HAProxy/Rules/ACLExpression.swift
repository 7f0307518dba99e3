/// The words that follow `if` or `unless` in a rule.
struct ACLExpression {
    enum ACL {
        case named(String)
        case inline([String])
    }

    struct Term {
        let acl: ACL
        let isNegated: Bool
    }

    let isNegated: Bool
    /// The expression holds if all terms of any alternative do.
    private(set) var alternatives: [[Term]] = [[]]

    init(of rule: Directive) {
        var rest = rule.arguments.dropFirst(rule.wordsBeforeCondition.count)
        isNegated = rest.popFirst() == "unless"
        var negations = 0
        while let word = rest.popFirst() {
            let name = String(word.drop { $0 == "!" })
            negations += word.count - name.count
            if name.isEmpty { continue }
            if name.lowercased().isOne(of: "or ||") {
                alternatives.append([])
                continue
            }
            var acl = ACL.named(name)
            if name == "{" {
                let words = rest.prefix { $0 != "}" }
                rest = rest.dropFirst(words.count + 1)
                acl = .inline(Array(words))
            }
            alternatives[alternatives.count - 1].append(Term(acl: acl, isNegated: !negations.isMultiple(of: 2)))
            negations = 0
        }
    }
}

extension ProxySection {
    func acls(named name: String) -> [Directive] { (inherited + [section]).flatMap { $0.all("acl", withValue: name) } }
}
