import Namespaces
import Testing

/// Has another process write an executable script. A child that another test is starting would inherit this process's
/// descriptor of the file for a moment, and the script would then fail to start with ETXTBSY.
func writeScript(_ text: String, to path: String) throws {
    let outcome = try Program.run("sh", ["-c", #"printf %s "$1" > "$0" && chmod 755 "$0""#, path, text])
    try #require(outcome.succeeded, "\(outcome.output)")
}
