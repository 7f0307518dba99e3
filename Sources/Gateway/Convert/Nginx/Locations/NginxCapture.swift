/// The group of a regular expression that takes the whole path after a fixed prefix, as in `^/api/(.*)`.
struct NginxCapture {
    let prefix: String
    /// Whether the expression matches every path with the prefix.
    let takesAnyRest: Bool
    private let variable: String
    /// Whether the group lacks the slash with which the gateway's placeholders start.
    private let lacksSlash: Bool

    /// Returns nil if the expression has no such group.
    init?(_ expression: String) throws(Unsupported) {
        let source = expression.replacing("(.*?)$", with: "(.*)$")
        if let capture = try PathChange.capture(in: source, isDecoded: true) {
            prefix = capture.prefix
            takesAnyRest = true
            variable = "$\(capture.group)"
            lacksSlash = prefix.hasSuffix("/") || capture.group == 2 || source.contains("/?(")
        } else if let start = try SearchExpression(source, isDecoded: true).textBeforeOnlyGroup,
            start.isEmpty || start.hasSuffix("/")
        {
            prefix = start
            takesAnyRest = false
            variable = "$1"
            lacksSlash = !start.isEmpty
        } else {
            return nil
        }
    }

    var isWholePath: Bool { prefix.count <= 1 }

    func isUsed(in text: String) -> Bool { text.contains(variable) }

    /// Returns what precedes the group in a text that ends with it.
    func text(before text: String) -> String? { text.removing(suffix: variable) }

    /// Replaces the group with a variable for the rest of the path, including its first slash.
    func replacing(in text: String, with rest: String) -> String {
        text.replacing(lacksSlash ? "/" + variable : variable, with: rest)
    }
}
