import Glibc
import Node

/// The systemd service of this machine's node.
enum LocalService {
    static let startAdvice: String =
        "the service is not running on this machine; start it with `systemctl start gwnode`, "
        + "or see why it stopped with `journalctl -u gwnode`"

    /// systemd removes the runtime directory when the service stops.
    static var isStopped: Bool {
        exists("/run/systemd/system") && exists(ServiceEnvironment.nodeFile) && !exists("/run/gwnode")
    }

    private static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
}
