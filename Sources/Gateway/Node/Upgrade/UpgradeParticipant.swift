import Model
import VirtualIP

/// A process that has to work together with this one during or after an upgrade in place.
package struct UpgradeParticipant: Equatable, Sendable {
    /// The order is that of the remedies, each of which includes those after it.
    package enum Role: Comparable, Sendable {
        case oldProcess
        /// An upgrade never replaces the guard.
        case guardProcess
        /// A process that an earlier upgrade has replaced, and that still finishes its connections.
        case replacedProcess
        case newProcess
    }

    private let role: Role
    private let pid: Int32
    private let version: String

    package init(_ role: Role, pid: Int32, version: String) {
        self.role = role
        self.pid = pid
        self.version = version
    }

    package init(_ identity: GuardPIDAndVersion) {
        self.init(.guardProcess, pid: identity.pid, version: identity.version)
    }

    /// Fails unless `output` has what `gwnode --version` prints. The dynamic loader may add lines of its own.
    package init?(_ role: Role, pid: Int32, versionOutput output: String) {
        let prefix: String = "gwnode "
        guard let line = output.split(separator: "\n").first(where: { $0.hasPrefix(prefix) }) else { return nil }
        self.init(role, pid: pid, version: String(line.dropFirst(prefix.count)))
    }

    /// Returns why the upgrade must not take place and what to do instead, or nil if no participant is too old.
    package static func refusal(among participants: [UpgradeParticipant]) -> String? {
        participants.filter { Release(version: $0.version) == .older }.min { $0.role < $1.role }?.refusal
    }

    /// These texts must avoid the wordings on which `packaging/service/after-install` restarts the service.
    private var refusal: String {
        let previous: String = Release.previousVersion
        switch role {
        case .oldProcess:
            return "version \(gwnodeVersion) takes over only from \(previous) or later, and this node runs \(version): "
                + "upgrade all nodes to \(previous) first and restart each once, or stop all nodes and start them "
                + "with \(gwnodeVersion)"
        case .guardProcess:
            return "version \(gwnodeVersion) needs a guard process of \(previous) or later, and this node's "
                + "(pid \(pid)) still has version \(version): drain the node, then restart it once"
        case .replacedProcess:
            return "version \(gwnodeVersion) cannot run beside process \(pid) of version \(version), which still "
                + "finishes its connections: wait until it has ended, or drain the node, then restart it once"
        case .newProcess:
            return "version \(gwnodeVersion) hands over only to \(previous) or later, and the installed program has "
                + "version \(version): install \(previous) or later"
        }
    }
}
