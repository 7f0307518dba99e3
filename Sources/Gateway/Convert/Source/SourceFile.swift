import HTTP
import Model
import Posix

/// The program that a file configures.
enum Dialect { case haproxy, nginx, keepalived }

package struct SourceFile {
    let path: String
    let bytes: [UInt8]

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
        try refuseTemplate()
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

    func refuseTemplate() throws(SourceError) {
        for (line, bytes) in lines {
            let text = String(word: bytes.prefix { $0 != UInt8(ascii: "#") })
            let hasExpression = text.contains("{{") && text.contains("}}") && !text.contains("{{\"")
            if hasExpression || ["{% ", "{%-", "<%=", "<% ", "<%-"].contains(where: text.contains) {
                throw SourceError(line, "this is a template; convert the file that it produces, as found on the server")
            }
        }
    }

    /// The files in the output of `nginx -T`, or none if this is another file.
    var dumpedFiles: [SourceFile] {
        let (marker, lines) = (Array("# configuration file ".utf8), lines)
        let starts = lines.indices.filter { lines[$0].bytes.starts(with: marker) && lines[$0].bytes.last == .colon }
        guard let first = starts.first,
            lines[..<first].allSatisfy({ !$0.bytes.contains(.semicolon) || $0.bytes.starts(with: "nginx:".utf8) })
        else { return [] }
        return zip(starts, starts.dropFirst() + [lines.count]).map { start, end in
            let text = lines[start + 1..<end].map { $0.bytes.starts(with: "nginx: ".utf8) ? [] : $0.bytes }
            let path = String(word: lines[start].bytes.dropFirst(marker.count).dropLast())
            return SourceFile(path: path, bytes: Array(text.joined(separator: [.lineFeed])))
        }
    }
}
