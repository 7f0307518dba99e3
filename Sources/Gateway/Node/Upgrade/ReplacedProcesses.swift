import CLinux
import Control
import Glibc
import Model
import Posix

/// The processes that upgrades have replaced and that may still serve tunnels. They take no part in consensus, so the
/// node's current process tells them which backends are lost, and what its grants are.
struct ReplacedProcesses {
    typealias Cutoffs = [BackendKey: TunnelClosingSchedule.Cutoff]

    enum Link {
        case channel(DescriptorChannel)
        /// A process of version 0.2.0, which can only be told to stop.
        case process(ProcessHandle)

        fileprivate var hasExited: Bool {
            switch self {
            case .channel(let channel): if case .closed = channel.receive(until: .zero) { true } else { false }
            case .process(let process): process.waitForExit(until: .zero)
            }
        }
    }

    /// A process that does not read for this long loses its channel, and then closes the tunnels to all primaries.
    private static let sendTimeout = Nanoseconds.milliseconds(100)

    private var links: [Link] = []
    private var grants: [IPAddress: Instant] = [:]

    var running: [Link] { links.filter { !$0.hasExited } }

    /// Asks the processes to finish their connections within the time of a stop. systemd signals only the main process.
    func terminate() {
        for link in running {
            switch link {
            case .channel(let channel):
                // Each process creates its own channel, which makes it the peer of both ends.
                let pid = clinux_peer_pid(channel.raw)
                if pid > 0 { kill(pid, SIGTERM) }
            case .process(let process): process.signal(SIGTERM)
            }
        }
    }

    mutating func add(_ link: Link, _ schedule: TunnelClosingSchedule) {
        if Self.send(schedule.cutoffs, of: schedule, to: link) { links.append(link) }
        if !grants.isEmpty { send(grants: grants) }
    }

    mutating func send(grants: [IPAddress: Instant]) {
        if grants.isEmpty, self.grants.isEmpty { return }
        self.grants = grants
        links.removeAll { link in
            guard case .channel(let channel) = link else { return false }
            return !channel.send(UpgradeMessage.grants(grants).encoded(), timeout: Self.sendTimeout)
        }
    }

    mutating func send(_ changes: Cutoffs, of schedule: TunnelClosingSchedule) {
        if !changes.isEmpty { links = running.filter { Self.send(changes, of: schedule, to: $0) } }
    }

    /// Returns false if the link is of no further use.
    private static func send(_ changes: Cutoffs, of schedule: TunnelClosingSchedule, to link: Link) -> Bool {
        switch link {
        case .channel(let channel):
            return changes.map { ($0.key, $0.value) }.chunks(of: UpgradeMessage.Limit.cutoffs).allSatisfy { batch in
                channel.send(
                    UpgradeMessage.cutoffs(Cutoffs(uniqueKeysWithValues: batch)).encoded(), timeout: sendTimeout)
            }
        case .process(let process):
            guard schedule.hasClosedFormerPrimary else { return true }
            Log.warning(
                "upgrade: stopping the old process of version 0.2.0, which may still have connections to a former "
                    + "primary; all its connections end within 30 s")
            process.signal(SIGTERM)
            return false
        }
    }
}
