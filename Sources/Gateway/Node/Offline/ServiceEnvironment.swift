import CLinux
import Glibc
import Posix

/// The variables of the file that the systemd unit names in `EnvironmentFile=`. systemd reads it only when it starts a
/// process, so a reload and commands in a shell have to read it themselves.
package struct ServiceEnvironment: Equatable, Sendable {
    package static let nodeFile = "/etc/gwnode/node.json5"
    static let path = "/etc/default/gwnode"
    private static let lineEnds: Set<Unicode.Scalar> = ["\n", "\r"]

    package private(set) var variables: [String: String] = [:]

    /// Reads the file if `nodeFile` is the service's node file, or a copy beside it such as `node.json5.new`. Returns
    /// nil for other node files. A missing file has no variables.
    static func read(forNodeFile nodeFile: String) throws(SystemError) -> ServiceEnvironment? {
        let name = nodeFile.split(separator: "/").last ?? ""
        var (directory, expected) = (stat(), stat())
        guard name.hasPrefix("node.json5"), stat(resolve(".", relativeTo: nodeFile), &directory) == 0,
            stat(resolve(".", relativeTo: Self.nodeFile), &expected) == 0,
            directory.st_dev == expected.st_dev, directory.st_ino == expected.st_ino
        else { return nil }
        guard access(path, F_OK) == 0 else { return ServiceEnvironment(parsing: "") }
        return ServiceEnvironment(parsing: String(decoding: try readFile(path, limit: 1 << 20), as: UTF8.self))
    }

    /// Parses the syntax of systemd.exec(5), and skips invalid lines as systemd does.
    package init(parsing text: String) {
        var rest = text.unicodeScalars[...]
        while true {
            rest = rest.drop { $0.properties.isWhitespace }
            guard let first = rest.first else { return }
            let isComment = first == "#" || first == ";"
            let key = rest.prefix { !Self.lineEnds.contains($0) && (isComment || $0 != "=") }
            rest = rest[key.endIndex...]
            guard rest.popFirst() == "=" else { continue }
            let (words, value) = (String(key).split(whereSeparator: \.isWhitespace), Self.takeValue(from: &rest))
            if words.count == 1, Self.isName(words[0]) { variables[String(words[0])] = value }
        }
    }

    /// Returns the entries for `ChildProcess` that replace the variables of `previous` with these.
    package func changes(since previous: ServiceEnvironment) -> [String] {
        (variables.map { "\($0)=\($1)" } + previous.variables.keys.filter { variables[$0] == nil }).sorted()
    }

    private static func isName(_ word: Substring) -> Bool {
        word.first?.isNumber == false && word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
    }

    /// Quotes count only at the start of a value, and after other quotes.
    private static func takeValue(from rest: inout Substring.UnicodeScalarView) -> String {
        let blanks: Set<Unicode.Scalar> = [" ", "\t"]
        var (value, trailing, isUnquoted) = ("", "", false)
        while let next = rest.popFirst(), !lineEnds.contains(next) {
            if blanks.contains(next) {
                if isUnquoted { trailing.unicodeScalars.append(next) }
            } else if !isUnquoted, next == "\"" || next == "'" {
                value += takeQuoted(from: &rest, until: next)
            } else {
                value += trailing
                (trailing, isUnquoted) = ("", true)
                let literal = next == "\\" ? rest.popFirst() : next
                if let literal, !lineEnds.contains(literal) { value.unicodeScalars.append(literal) }
            }
        }
        return value
    }

    private static func takeQuoted(from rest: inout Substring.UnicodeScalarView, until quote: Unicode.Scalar) -> String
    {
        var value = ""
        while let next = rest.popFirst(), next != quote {
            guard quote == "\"", next == "\\", let escaped = rest.first, "\"\\`$\n".unicodeScalars.contains(escaped)
            else {
                value.unicodeScalars.append(next)
                continue
            }
            rest.removeFirst()
            if escaped != "\n" { value.unicodeScalars.append(escaped) }
        }
        return value
    }
}
