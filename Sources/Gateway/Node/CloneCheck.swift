import Glibc
import HTTP
import Model
import Posix
import Raft
import VirtualIP

/// Keeps a clone of a running machine from starting with the original's IP address. Peers would take it for a restart,
/// and refuse the original from then on. Only a start with another MAC address costs a probe.
package struct CloneCheck {
    package enum Outcome {
        case mayStart
        case isClone(of: MachineIdentity)
        case stopped
    }

    private static let carrierPollInterval: Nanoseconds = .milliseconds(100)

    private let node: NodeConfiguration
    private let file: LastMachineFile

    package init(_ node: NodeConfiguration) {
        self.node = node
        file = LastMachineFile(dataDirectory: node.dataDirectory)
    }

    /// A check that cannot be made lets the node start.
    package func run(stoppedBy signals: borrowing SignalDescriptor) throws(StartupError) -> Outcome {
        guard let last = file.load(), !last.isThisMachine else { return .mayStart }
        do throws(SystemError) {
            var netlink: NetlinkSocket = try NetlinkSocket()
            if let own = try netlink.addresses().first(where: { $0.address == last.address }) {
                guard try awaitCarrier(on: own.interface, &netlink, signals) else { return .stopped }
                return try last.answers(on: own.interface) ? .isClone(of: last) : .mayStart
            }
        } catch {
            Log.info("members: cannot check that this machine is not a clone: \(error)")
            return .mayStart
        }
        guard last.address == node.localPeer?.raft.numericAddress?.ip else { return .mayStart }
        // The address may yet come, and binding to it fails neither then nor with `ip_nonlocal_bind`.
        throw StartupError("\(RaftNodeError.system(SystemError("use", "\(last.address)", code: EADDRNOTAVAIL)))")
    }

    /// Clones are often booted with their network disconnected. A node that can reach clients does not wait, because it
    /// may hold the addresses alone.
    ///
    /// - Returns: False if a signal has ended the wait.
    private func awaitCarrier(
        on interface: UInt32, _ netlink: inout NetlinkSocket, _ signals: borrowing SignalDescriptor
    )
        throws(SystemError) -> Bool
    {
        var hasWaited: Bool = false
        while try !netlink.isUp(interface: interface) {
            if case .netlink(let clients, _) = node.virtualAddress,
                (try? netlink.isUp(interface: if_nametoindex(clients))) == true
            {
                break
            }
            if !hasWaited {
                Log.warning(
                    "members: waiting for a carrier on \(interfaceName(at: interface) ?? "the interface"), to check that "
                        + "this machine is not a clone; to skip that, delete \(file.path) and start the node again")
            }
            hasWaited = true
            Poll.wait(for: signals.raw, until: .now() + Self.carrierPollInterval)
            if [SIGTERM, SIGINT].contains(signals.next()) { return false }
        }
        return true
    }
}
