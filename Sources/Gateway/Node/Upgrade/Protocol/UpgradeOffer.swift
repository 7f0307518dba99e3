import Model
import Posix
import Raft
import VirtualIP

/// The settings that the old process sends at the start of an upgrade. The new process takes over only if it is
/// compatible with them.
package struct UpgradeOffer: Equatable, Sendable, BinaryCodable {
    /// The settings that an upgrade cannot change, each with its key in the node file.
    package var fixedSettings: [Setting]
    package var workers: UInt32
    /// The protocol version (`MessageToVirtualIPGuard.version`) of the running guard process, which manages the virtual
    /// addresses and survives the upgrade, or 0 if there is none. The new process must speak the same version.
    package var guardVersion: UInt8

    package struct Setting: Equatable, Sendable {
        package var name: String
        package var value: String
    }

    package init(_ node: NodeConfiguration, workers: Int, guardVersion: UInt8) {
        fixedSettings = [
            Setting(name: "cluster", value: node.cluster), Setting(name: "node.id", value: "\(node.node.id)"),
            Setting(name: "dataDirectory", value: node.dataDirectory),
            Setting(name: "peers", value: node.localPeer.map { "\($0.raft)" } ?? ""),
            Setting(name: "admin", value: "\(node.admin)"),
            Setting(name: "virtualAddress", value: node.virtualAddress.upgradeOfferText),
        ]
        if let address = node.remoteAdmin?.address {
            fixedSettings.append(Setting(name: Self.remoteAdminKey, value: "\(address)"))
        }
        self.workers = UInt32(workers)
        self.guardVersion = guardVersion
    }

    private static let remoteAdminKey = "remoteAdmin.address"

    package var hasRemoteAdmin: Bool { fixedSettings.contains { $0.name == Self.remoteAdminKey } }

    /// Returns the reason why a new process with the settings `newOffer` cannot replace the process with these settings
    /// in an in-place upgrade, or nil if it can.
    package func incompatibility(for newOffer: UpgradeOffer) -> String? {
        for setting in fixedSettings where !newOffer.fixedSettings.contains(setting) {
            return "\(setting.name) in the node file differs from the running node (\(setting.value)), which needs a "
                + "restart: drain the node, then restart it"
        }
        if newOffer.workers < workers {
            return
                "there would be \(newOffer.workers) workers instead of \(workers), but each worker holds a share of the "
                + "pending connections: drain the node, then restart it"
        }
        if guardVersion != 0 && guardVersion != MessageToVirtualIPGuard.version {
            return "this version is incompatible with the running guard of the virtual addresses: drain the node, "
                + "then restart it"
        }
        return nil
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        fixedSettings = try reader.readList("settings", limit: 64) { reader throws(BinaryDecodingError) in
            Setting(
                name: try reader.readString("name", limit: UpgradeMessage.Limit.text),
                value: try reader.readString("value", limit: UpgradeMessage.Limit.text))
        }
        workers = try reader.read()
        guardVersion = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: fixedSettings) { writer, setting in
            writer.write(setting.name)
            writer.write(setting.value)
        }
        writer.write(workers)
        writer.write(guardVersion)
    }
}

extension VirtualIPProviderSettings {
    /// The virtual address provider as released versions spell it in an `UpgradeOffer`. The old and the new process of
    /// an upgrade compare this text, so it must not change.
    fileprivate var upgradeOfferText: String {
        switch self {
        case .loopback: "loopback"
        case .none: "none"
        case .netlink(let interface, _): "netlink(interface: \(interface.debugDescription))"
        case .routed(let settings): "routed(convergenceTime: \(settings.convergenceTime))"
        case .exec(let hook):
            "exec(VirtualIP.AddressHook(command: \(hook.command.debugDescription), "
                + "limits: VirtualIP.HookSequence.Limits(timeout: \(hook.limits.timeout), "
                + "statusInterval: \(hook.limits.statusInterval), releaseRetry: \(hook.limits.releaseRetryInterval))))"
        }
    }
}
