/// The line format of the event log. The raw value is the name used in configuration files.
public enum LogFormat: String, Hashable, Sendable, CaseIterable {
    /// Human-readable text: `2026-11-22T13:07:05.123Z info  vip: claimed 10.0.0.1 term=3`. The journal adds its own
    /// timestamps, so it gets `<6>info  vip: claimed 10.0.0.1 term=3`, with the syslog priority as a prefix.
    case text
    /// Key-value pairs: `time=… level=info subsystem=vip event=address-claimed message="claimed 10.0.0.1 term=3"
    /// address=10.0.0.1 term=3`.
    case logfmt
    /// One JSON object per line, with the keys of the logfmt format.
    case json
}

/// A machine-readable field that accompanies a log message. All field names are defined here.
public enum LogField: Sendable {
    /// A stable name that identifies the kind of event.
    case event(String)
    case node(UInt64)
    case name(String)
    case cluster(String)
    case version(String)
    case pid(Int32)
    case term(UInt64)
    case index(UInt64)
    case revision(UInt64)
    case author(String)
    case address(String)
    case interface(String)
    case upstream(String)
    case backends(Int)
    case workers(Int)
    case engine(String)
    case lines(UInt64)
    case bytes(Int)
    case path(String)
    case signal(Int32)
    case reason(String)
    case error(String)

    private enum Value {
        case number(String)
        case text(String)
    }

    private var parts: (name: String, value: Value) {
        switch self {
        case .event(let text): ("event", .text(text))
        case .node(let number): ("node", .number("\(number)"))
        case .name(let text): ("name", .text(text))
        case .cluster(let text): ("cluster", .text(text))
        case .version(let text): ("version", .text(text))
        case .pid(let number): ("pid", .number("\(number)"))
        case .term(let number): ("term", .number("\(number)"))
        case .index(let number): ("index", .number("\(number)"))
        case .revision(let number): ("revision", .number("\(number)"))
        case .author(let text): ("author", .text(text))
        case .address(let text): ("address", .text(text))
        case .interface(let text): ("interface", .text(text))
        case .upstream(let text): ("upstream", .text(text))
        case .backends(let number): ("backends", .number("\(number)"))
        case .workers(let number): ("workers", .number("\(number)"))
        case .engine(let text): ("engine", .text(text))
        case .lines(let number): ("lines", .number("\(number)"))
        case .bytes(let number): ("bytes", .number("\(number)"))
        case .path(let text): ("path", .text(text))
        case .signal(let number): ("signal", .number("\(number)"))
        case .reason(let text): ("reason", .text(text))
        case .error(let text): ("error", .text(text))
        }
    }

    fileprivate var logfmt: String {
        let (name, value) = parts
        switch value {
        case .number(let digits): return "\(name)=\(digits)"
        case .text(let text): return "\(name)=\(LogLine.needsNoQuotes(text) ? text : LogLine.quoted(text))"
        }
    }

    fileprivate var json: String {
        let (name, value) = parts
        switch value {
        case .number(let digits): return "\"\(name)\":\(digits)"
        case .text(let text): return "\"\(name)\":\(LogLine.quoted(text))"
        }
    }
}

public enum LogLine {
    /// - Parameter isForJournal: Whether the line goes to the systemd journal, which adds its own timestamps and reads
    ///   the priority from a prefix.
    public static func make(
        at time: WallTime, _ level: Log.Level, _ message: String, _ fields: [LogField], _ format: LogFormat,
        isForJournal: Bool
    ) -> String {
        let priority = isForJournal ? "<\(level.priority)>" : ""
        switch format {
        case .text:
            return "\(priority)\(isForJournal ? "" : "\(time) ")\(level.label) \(printable(message))\n"
        case .logfmt:
            let (subsystem, rest) = split(message)
            let start = "\(priority)time=\(time) level=\(level) subsystem=\(subsystem) message=\(quoted(rest))"
            return fields.reduce(start) { "\($0) \($1.logfmt)" } + "\n"
        case .json:
            let (subsystem, rest) = split(message)
            let start =
                "\(priority){\"time\":\"\(time)\",\"level\":\"\(level)\",\"subsystem\":\"\(subsystem)\""
                + ",\"message\":\(quoted(rest))"
            return fields.reduce(start) { "\($0),\($1.json)" } + "}\n"
        }
    }

    private static let subsystems: Set<String> = [
        "access-log", "acme", "admin", "authentication", "buffering", "change", "config", "crash", "fastcgi", "files",
        "guard", "health", "join", "kubernetes", "limits", "listener", "log", "members", "names", "proxy", "raft",
        "scaling", "secrets", "sign-in", "state", "tls", "tracing", "upgrade", "vip",
    ]

    /// Splits the `subsystem: ` prefix off a message. Messages without a known prefix belong to the subsystem "gwnode".
    private static func split(_ message: String) -> (subsystem: String, rest: String) {
        guard let colon = message.firstRange(of: ": ") else { return ("gwnode", message) }
        let name = String(message[..<colon.lowerBound].replacing(" ", with: "-"))
        guard subsystems.contains(name) else { return ("gwnode", message) }
        return (name, String(message[colon.upperBound...]))
    }

    /// Returns whether `text` can be written as a logfmt value without quotes.
    fileprivate static func needsNoQuotes(_ text: String) -> Bool {
        !text.isEmpty
            && text.utf8.allSatisfy {
                0x21...0x7e ~= $0 && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "=") && $0 != UInt8(ascii: "\\")
            }
    }

    /// Quotes and escapes `text` as a JSON string, which is also valid in logfmt.
    fileprivate static func quoted(_ text: String) -> String {
        let escaped = text.unicodeScalars.reduce(into: "") { result, scalar in
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case "\n": result += "\\n"
            case "\t": result += "\\t"
            case _ where !scalar.isPrintable:
                for unit in scalar.utf16 { result += "\\u" + String(unit, radix: 16, digits: 4) }
            case _: result.unicodeScalars.append(scalar)
            }
        }
        return "\"\(escaped)\""
    }
}
