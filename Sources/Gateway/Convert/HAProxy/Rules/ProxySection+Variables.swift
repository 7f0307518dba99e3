extension ProxySection {
    /// Replaces `var(NAME)` at the start of a sample expression, if the variable always has one value when `rule` runs.
    func expandingVariable(in expression: String, for rule: Directive) -> String {
        guard expression.hasPrefix("var("), let end = expression.firstIndex(of: ")") else { return expression }
        let variable = String(expression[...end])
        let assignments = all(["http-request set-\(variable)"])
        let otherChanges = all(["http-request unset-\(variable)", "http-request set-var-fmt\(variable.dropFirst(3))"])
        guard assignments.count == 1, otherChanges.isEmpty, assignments[0].arguments.count == 1 else {
            return expression
        }
        let position = assignments[0].line.number
        let followsInList = rule.name.hasPrefix("http-request") && position < rule.line.number
        let runsAfterList = rule.name.isOne(of: "use_backend redirect")
        // An `allow` skips the rest of the list.
        let mayBeSkipped = all(["http-request allow"]).contains { $0.line.number < position }
        guard followsInList || runsAfterList && !mayBeSkipped else { return expression }
        return assignments[0].used().value + expression.dropFirst(variable.count)
    }
}
