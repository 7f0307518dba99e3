import CLinux
import Control
import Glibc
import Model
import Posix

/// The processes that upgrades have replaced and that may still serve tunnels. They take no part in consensus, so the
/// node's current process tells them which backends are lost, and what its grants are.
struct ReplacedProcesses {
    typealias Cutoffs = [BackendKey: TunnelClosingSchedule.Cutoff]

    /// A process that does not read for this long loses its channel, and then closes the tunnels to all primaries.
    private static let sendTimeout = Nanoseconds.milliseconds(100)

    private var channels: [DescriptorChannel] = []
    private var grants: [IPAddress: Instant] = [:]

    /// The channels of the processes that have not exited.
    var running: [DescriptorChannel] {
        channels.filter { if case .closed = $0.receive(until: .zero) { false } else { true } }
    }

    /// Asks the processes to finish their connections within the time of a stop. systemd signals only the main process.
    func terminate() {
        for channel in running {
            // Each process creates its own channel, which makes it the peer of both ends.
            let pid = clinux_peer_pid(channel.raw)
            if pid > 0 { kill(pid, SIGTERM) }
        }
    }

    mutating func add(_ channel: DescriptorChannel, _ cutoffs: Cutoffs) {
        if Self.send(cutoffs, to: channel) { channels.append(channel) }
        if !grants.isEmpty { send(grants: grants) }
    }

    mutating func send(grants: [IPAddress: Instant]) {
        if grants.isEmpty, self.grants.isEmpty { return }
        self.grants = grants
        channels.removeAll { !$0.send(UpgradeMessage.grants(grants).encoded(), timeout: Self.sendTimeout) }
    }

    mutating func send(_ changes: Cutoffs) {
        if !changes.isEmpty { channels = running.filter { Self.send(changes, to: $0) } }
    }

    /// Returns false if the channel is of no further use.
    private static func send(_ changes: Cutoffs, to channel: DescriptorChannel) -> Bool {
        changes.map { ($0.key, $0.value) }.chunks(of: UpgradeMessage.Limit.cutoffs).allSatisfy { batch in
            channel.send(UpgradeMessage.cutoffs(Cutoffs(uniqueKeysWithValues: batch)).encoded(), timeout: sendTimeout)
        }
    }
}
