import Posix

/// The prerequisites of a gateway file on each machine.
struct Prerequisites {
    private let draft: Draft
    private let files: [String]
    private let sockets: [String]

    init(_ draft: Draft) {
        self.draft = draft
        let roots = draft.routes.compactMap { route in route.action.settings["files", "root"] }
        let entries = draft.listeners + draft.upstreams
        let tls = entries.flatMap { entry in [entry.value["tls"], entry.value["health", "tls"]] }.compactMap(\.self)
        files = (roots + tls).flatMap(\.allTexts).filter { $0.hasPrefix("/") }.distinct
        let backends = draft.upstreams.flatMap { upstream in upstream.value["backends"]?.allTexts ?? [] }
        sockets = backends.compactMap { $0.removing(prefix: "unix:") }.distinct
    }

    /// - Parameter group: The group that the original runs as.
    func dropIn(group: String) -> [String] {
        var sandbox = draft.setup.sandbox
        for path in files + sockets { sandbox.show(path) }
        if !sockets.isEmpty { sandbox.socketGroup = group }
        return sandbox.dropIn
    }

    var reminders: [String] {
        var lines: [String] = []
        let hasBackends = draft.routes.contains { $0.action.settings["upstream"] != nil }
        if hasBackends, let reminder = draft.proxies.reminder { lines.append(reminder) }
        if !files.isEmpty { lines.append("On each node, the user gwnode must be able to read \(Self.list(files)).") }
        if draft.routes.contains(where: { $0.action.settings["files", "followLinks"] != nil }) {
            lines.append(
                "Symbolic links that lead out of the node's `fileRoots` (by default /srv and /var/www) get 404. "
                    + "List them with `find -L ROOT -xtype l`, and add their targets.")
        }
        if !sockets.isEmpty {
            lines.append(
                "On each node, the group in `SupplementaryGroups` must be able to write to \(Self.list(sockets)). "
                    + "If the node file has `socketRoots`, add the directory.")
        }
        lines += CertificateRenewal.reminders(for: draft.listeners.compactMap { $0.value.object("tls") })
        if draft.addresses.isEmpty {
            lines.append(
                "The file has no `virtualAddresses`, so applying it removes the cluster's address. Add that key, or "
                    + "convert keepalived.conf too.")
        }
        return lines
    }

    private static func list(_ paths: [String]) -> String {
        let shown = paths.prefix(8).map { printable($0) }
        let rest = paths.count > shown.count ? " and \(paths.count - shown.count) more" : ""
        return shown.joined(separator: ", ") + rest
    }
}
