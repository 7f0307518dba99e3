import HTTP
import Model
import Posix

/// The program that a file configures.
enum Dialect { case haproxy, nginx, keepalived }

package struct SourceFile {
    let path: String
    let bytes: [UInt8]

    private static let unusualSpaces: [String] = ["\u{a0}", "\u{200b}", "\u{202f}", "\u{3000}", "\u{feff}"]

    package init(path: String, bytes: [UInt8]) {
        let text = WideTextEncoding.convertedToUTF8(bytes)
        let isClassicMac = !text.contains(.lineFeed)
        self.path = path
        self.bytes = text.dropFirst(text.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0).compactMap {
            $0 != .carriageReturn ? $0 : isClassicMac ? .lineFeed : nil
        }
    }

    var lines: [(line: SourceLine, bytes: ArraySlice<UInt8>)] {
        bytes.split(separator: .lineFeed, omittingEmptySubsequences: false).enumerated().map {
            (SourceLine(file: path, number: $0 + 1), $1)
        }
    }

    /// The first line that only one of the programs would accept decides.
    func dialect() throws(SourceError) -> Dialect {
        guard bytes.contains(where: { $0 > .space }) else {
            throw SourceError(
                SourceLine(file: path, number: 1), "it is empty; if it is from `nginx -T`, run that as root")
        }
        try refuseOtherProgram()
        try refuseUnusableText()
        for (_, bytes) in lines {
            let text = String(word: bytes.prefix { $0 != UInt8(ascii: "#") })
            guard let first = text.words.first?.prefix(while: { $0 != "{" }), !first.hasPrefix("!") else { continue }
            if ["vrrp_", "global_defs", "virtual_server", "static_"].contains(where: first.hasPrefix) {
                return .keepalived
            }
            if HAProxyParser.sections.contains(String(first)), !text.contains(";") { return .haproxy }
            if text.contains(";") || ["include", "server", "http", "events", "upstream", "stream"].contains(first) {
                if first != "include" || text.contains(";") { return .nginx }
            }
        }
        throw SourceError(SourceLine(file: path, number: 1), "this is no haproxy.cfg, keepalived.conf or nginx.conf")
    }

    private func refuseOtherProgram() throws(SourceError) {
        for (line, bytes) in lines {
            let text = String(word: bytes.prefix { $0 != UInt8(ascii: "#") })
            guard let program = OtherProgram(words: text.words) else { continue }
            throw SourceError(
                line,
                "this looks like \(program.rawValue), but only files of HAProxy, nginx and keepalived are converted; "
                    + "see docs/start/coming-from.md")
        }
    }

    /// Refuses what the original could not read either, because the parser's message would hide the cause.
    func refuseUnusableText() throws(SourceError) {
        for (line, bytes) in lines {
            let text = String(word: bytes.prefix { $0 != UInt8(ascii: "#") })
            let unquoted = String(word: bytes.prefix { !"#!\"'".utf8.contains($0) })
            if Self.unusualSpaces.contains(where: unquoted.contains) {
                throw SourceError(
                    line, "this line has a no-break or invisible space, as copied from a web page; use plain spaces")
            }
            let hasExpression = text.contains("{{") && text.contains("}}") && !text.contains("{{\"")
            if hasExpression || ["{% ", "{%-", "<%=", "<% ", "<%-"].contains(where: text.contains) {
                throw SourceError(line, "this is a template; convert the file that it produces, as found on the server")
            }
        }
    }

    /// The files in the output of `nginx -T`, or none if this is another file.
    var dumpedFiles: [SourceFile] {
        let (marker, lines) = (Array("# configuration file ".utf8), lines)
        let starts = lines.indices.filter { index in
            lines[index].bytes.starts(with: marker) && lines[index].bytes.last { $0 > .space } == .colon
        }
        guard let first = starts.first,
            lines[..<first].allSatisfy({ !$0.bytes.contains(.semicolon) || $0.bytes.starts(with: "nginx:".utf8) })
        else { return [] }
        return zip(starts, starts.dropFirst() + [lines.count]).map { start, end in
            let text = lines[start + 1..<end].map { $0.bytes.starts(with: "nginx: ".utf8) ? [] : $0.bytes }
            let rest = lines[start].bytes.dropFirst(marker.count)
            let path = String(word: rest[..<(rest.lastIndex(of: .colon) ?? rest.endIndex)])
            return SourceFile(path: path, bytes: Array(text.joined(separator: [.lineFeed])))
        }
    }
}
