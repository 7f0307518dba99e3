import CLinux

/// One line of the file that `CrashHandler` writes: the milliseconds since 1970, the summary, `; ` and the details.
public struct CrashReport: Equatable, Sendable {
    public enum Process: String, CaseIterable, Sendable {
        case gateway, `guard`
    }

    public static let fileBytes: Int = Int(CLINUX_CRASH_FILE_BYTES)
    /// The end of the year 9999. Later times cannot be printed.
    private static let latestMilliseconds: Int64 = 253_402_300_799_999

    public let at: WallTime
    public let process: Process
    /// For example, `the gateway crashed with SIGILL in thread control`.
    public let summary: String
    /// The pid, the version, the build ID and the backtrace.
    public let details: String

    /// Returns the file's reports, oldest first. Lines that a full disk or a loss of power has damaged are skipped.
    public static func parse(file bytes: [UInt8]) -> [CrashReport] {
        bytes.split { byte in byte == UInt8(ascii: "\n") || byte == 0 }
            .compactMap { line in CrashReport(line: String(decoding: line, as: UTF8.self)) }
    }

    private init?(line: String) {
        let digits: Substring = line.prefix { $0 != " " }
        let parts: [Substring] = line[digits.endIndex...].dropFirst().split(separator: "; ", maxSplits: 1)
        guard let milliseconds = Int64(digits), 0...Self.latestMilliseconds ~= milliseconds, parts.count == 2,
            let process = Process.allCases.first(where: { parts[0].hasPrefix("the \($0.rawValue) crashed ") })
        else { return nil }
        at = WallTime(millisecondsSince1970: milliseconds)
        self.process = process
        summary = String(parts[0])
        details = String(parts[1])
    }
}
