/// The variables that stand for the same text in all requests of a block.
struct NginxConstants {
    private let context: Directive
    /// The `set` and `if` directives that run for the block's requests, in their order.
    private let statements: [Directive]

    /// Values can refer to each other, and so multiply in length.
    private static let maxLookups: Int = 128
    /// A rewrite or another regular expression can change these between `set` and the use of its variable.
    private static let changingVariables: String = "uri document_uri args query_string is_args 1 2 3 4 5 6 7 8 9"

    init(in scope: NginxScope) {
        context = scope.blocks[0]
        // The directives of a location do not run for the locations within it.
        let location = scope.blocks.last { $0.name == "location" }
        statements = [scope.serverBlock, location].flatMap { $0?.all("set", "if") ?? [] }
    }

    func expanding(_ text: String) -> String {
        var lookups = 0
        return expanding(text, after: statements[...], lookups: &lookups)
    }

    private func expanding(_ text: String, after earlier: ArraySlice<Directive>, lookups: inout Int) -> String {
        let pieces = text.split(separator: "$", omittingEmptySubsequences: false)
        var result = String(pieces[0])
        for piece in pieces.dropFirst() {
            let variable = NginxVariable(startOf: piece)
            if let value = value(of: "$" + variable.name, after: earlier, lookups: &lookups) {
                result += value + piece.dropFirst(variable.length)
            } else {
                result += "$" + piece
            }
        }
        return result
    }

    private func value(of variable: String, after earlier: ArraySlice<Directive>, lookups: inout Int) -> String? {
        lookups += 1
        guard lookups <= Self.maxLookups else { return nil }
        guard let index = earlier.lastIndex(where: { Self.statement($0, sets: variable) }) else {
            return valueOfMap(for: variable)
        }
        let line = earlier[index]
        guard line.name == "set", line.arguments.count == 2, line.arguments[1].utf8.count <= 4096 else { return nil }
        let value = expanding(line.arguments[1], after: earlier[..<index], lookups: &lookups)
        if NginxVariable.names(in: value).contains(where: { $0.isOne(of: Self.changingVariables) }) { return nil }
        line.used()
        return value
    }

    private static func statement(_ line: Directive, sets variable: String) -> Bool {
        line.name == "set" ? line.value == variable : !line.all("set", withValue: variable).isEmpty
    }

    /// `set` is not allowed outside servers, so people define constants there by a map that has only a default.
    private func valueOfMap(for variable: String) -> String? {
        guard let map = context.all("map").last(where: { $0.arguments.last == variable }),
            map.children.count == 1, let entry = map.all("default").first, !entry.value.contains("$")
        else { return nil }
        map.used()
        return entry.used().value
    }
}
