import CLinux
import Glibc

/// Makes a fatal signal leave a `CrashReport` in the log and in a file. Set the log's format first.
public enum CrashHandler {
    private static let fileVariable: String = "GWNODE_CRASH_FILE"

    public static func installInGateway(version: String, file: String) {
        setenv(fileVariable, file, 1)
        install(in: .gateway, version: version, file: file)
    }

    /// The guard reports to the file of the gateway that started it.
    public static func installInGuard(version: String) {
        install(in: .guard, version: version, file: getenv(fileVariable).map { String(cString: $0) } ?? "")
    }

    private static func install(in process: CrashReport.Process, version: String, file: String) {
        let time = WallTime(millisecondsSince1970: 0)
        let line: String = Log.line(.error, "crash: \(CLINUX_CRASH_REPORT_PLACEHOLDER)", [.event("crashed")], at: time)
        let template: String = line.replacing(time.description, with: CLINUX_CRASH_TIME_PLACEHOLDER)
        clinux_report_crashes(process.rawValue, version, template, file)
    }
}
