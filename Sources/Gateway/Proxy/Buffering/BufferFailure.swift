import Model
import Posix

/// The reason why a buffered body cannot be written to disk or read back.
enum BufferFailure: Error, Equatable {
    case diskLimit, fileLimit
    /// The file system has no space beyond what is left free for others.
    case diskFull
    case unresponsive
    case system(errno: Int32)

    func problem(in directory: String) -> ClusterProblem {
        let otherDirectory = "set buffering.directory in the node file"
        let cause =
            switch self {
            case .diskLimit: "they have reached buffering.diskBytes; raise it in the node file"
            case .fileLimit: "too many files are open; raise the limit (LimitNOFILE= in the systemd unit, `ulimit -Hn`)"
            case .diskFull: "the disk is full or nearly full; free some space, or \(otherDirectory)"
            case .unresponsive: "the disk does not respond; check it, or \(otherDirectory)"
            case .system(let code): "\(SystemError.message(for: code)); fix that, or \(otherDirectory)"
            }
        return ClusterProblem(
            ClusterProblem.bufferingSubject, .degraded, summary: "cannot buffer bodies in \(directory): \(cause)",
            effect: "large requests to routes with buffering get 503, and slow downloads may occupy backends",
            command: self == .diskFull ? "df -h \(directory)" : nil, since: .now())
    }
}

extension ClusterProblem {
    package static let bufferingSubject = "buffering"
}
