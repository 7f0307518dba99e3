/// The limits of the systemd service that have to be lifted.
struct Sandbox {
    private var needsHome: Bool = false
    private var needsTemporaryDirectories: Bool = false
    private var needsProcesses: Bool = false
    /// The group through which the original has opened the sockets of its backends.
    var socketGroup: String?

    mutating func show(_ path: String) {
        let directory = path + "/"
        if ["/home/", "/root/", "/run/user/"].contains(where: directory.hasPrefix) { needsHome = true }
        if ["/tmp/", "/var/tmp/"].contains(where: directory.hasPrefix) { needsTemporaryDirectories = true }
    }

    mutating func showProcesses() { needsProcesses = true }

    /// The lines of the drop-in, or none if the service needs none.
    var dropIn: [String] {
        var lines: [String] = []
        if needsHome { lines.append("ProtectHome=read-only") }
        if needsTemporaryDirectories { lines.append("PrivateTmp=no") }
        if needsProcesses { lines.append("ProtectProc=default") }
        if let socketGroup { lines.append("SupplementaryGroups=\(socketGroup)") }
        return lines.isEmpty ? [] : ["[Service]"] + lines
    }
}
