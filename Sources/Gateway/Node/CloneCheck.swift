import Glibc
import HTTP
import Model
import Posix
import VirtualIP

/// Keeps a clone of a running machine from starting with the original's IP address. Peers would take it for a restart,
/// and refuse the original from then on. Only a start with another MAC address costs a probe.
package struct CloneCheck {
    package enum Outcome {
        case mayStart
        case isClone(of: MachineIdentity)
        case stopped
    }

    private let node: NodeConfiguration
    private let file: LastMachineFile
    private let startup: StartupWait

    package init(_ node: NodeConfiguration, _ startup: StartupWait) {
        (self.node, self.startup) = (node, startup)
        file = LastMachineFile(dataDirectory: node.dataDirectory)
    }

    /// Waits for the address with which the node last ran, since that tells a clone from its original. A check that
    /// cannot be made lets the node start.
    package func run(stoppedBy signals: borrowing SignalDescriptor) throws(StartupError) -> Outcome {
        guard let last = file.load() else { return .mayStart }
        guard try startup.wait(for: .address(last.address), stoppedBy: signals, until: { !lacksAddress(of: last) })
        else { return .stopped }
        if last.isThisMachine { return .mayStart }
        guard let interface = attempt({ () throws(SystemError) in try Self.interface(with: last.address) }) ?? nil
        else { return .mayStart }
        // Clones are often booted with their network disconnected.
        let carrier: StartupWait.Reason = .carrier(
            interface: interfaceName(at: interface) ?? "the interface", lastMachineFile: file.path)
        guard try startup.wait(for: carrier, stoppedBy: signals, until: { !lacksCarrier(on: interface) })
        else { return .stopped }
        let isClone: Bool? = attempt { () throws(SystemError) in try last.answers(on: interface) }
        return isClone == true ? .isClone(of: last) : .mayStart
    }

    private func attempt<Value>(_ step: () throws(SystemError) -> Value) -> Value? {
        do throws(SystemError) { return try step() } catch {
            Log.info("members: cannot check that this machine is not a clone: \(error)")
            return nil
        }
    }

    /// An address with which the node has never run may be a typing error, so Raft's listener reports that one.
    private func lacksAddress(of last: MachineIdentity) -> Bool {
        guard last.address == node.localPeer?.raft.numericAddress?.ip else { return false }
        do throws(SystemError) {
            _ = try Socket.bound(to: SocketAddress(ip: last.address, port: 0), options: [])
            // With `ip_nonlocal_bind`, a clone could bind too, and would pass for the original once the address comes.
            if last.isThisMachine { return false }
            return try Self.interface(with: last.address) == nil
        } catch {
            return error.code == EADDRNOTAVAIL
        }
    }

    /// A node that can reach clients does not wait, because it may hold the addresses alone.
    private func lacksCarrier(on interface: UInt32) -> Bool {
        guard var netlink = try? NetlinkSocket(), (try? netlink.isUp(interface: interface)) == false else {
            return false
        }
        guard case .netlink(let clients, _) = node.virtualAddress else { return true }
        return (try? netlink.isUp(interface: if_nametoindex(clients))) != true
    }

    private static func interface(with address: IPAddress) throws(SystemError) -> UInt32? {
        var netlink: NetlinkSocket = try NetlinkSocket()
        return try netlink.addresses().first { $0.address == address }?.interface
    }
}
