import Glibc
import HTTP
import Model
import Posix
import Raft
import VirtualIP

/// Keeps a clone of a running machine from starting with the original's IP address. Peers would take it for a restart,
/// and refuse the original from then on.
///
/// The file `last-machine` records where the node last ran. Only a start with another MAC address costs a probe.
package struct CloneCheck {
    package enum Outcome {
        case mayStart
        case isClone(of: MachineIdentity)
        case stopped
    }

    private static let title: String = "gwnode last machine 1"
    private static let carrierPollInterval: Nanoseconds = .milliseconds(100)

    private let path: String
    private let raftAddress: IPAddress?

    package init(_ configuration: NodeConfiguration) {
        path = "\(configuration.dataDirectory)/last-machine"
        raftAddress = configuration.localPeer?.raft.numericAddress?.ip
    }

    /// A check that cannot be made lets the node start.
    package func run(stoppedBy signals: borrowing SignalDescriptor) -> Outcome {
        guard let last = load() else { return .mayStart }
        do throws(SystemError) {
            var netlink: NetlinkSocket = try NetlinkSocket()
            guard let own = try netlink.addresses().first(where: { $0.address == last.address }),
                let current = MachineIdentity(own), current != last
            else { return .mayStart }
            // Clones are often booted with their network disconnected.
            if try !netlink.isUp(interface: own.interface) {
                let name: String = interfaceName(at: own.interface) ?? "the interface"
                Log.warning("members: waiting for a carrier on \(name), to check that this machine is not a clone")
            }
            while try !netlink.isUp(interface: own.interface) {
                Poll.wait(for: signals.raw, until: .now() + Self.carrierPollInterval)
                if [SIGTERM, SIGINT].contains(signals.next()) { return .stopped }
            }
            return try last.answers(on: own.interface) ? .isClone(of: last) : .mayStart
        } catch {
            Log.info("members: cannot check that this machine is not a clone: \(error)")
            return .mayStart
        }
    }

    package func recordMachine() {
        guard let current = try? identity(), current != load() else { return }
        let file: ChecksummedTextFile = ChecksummedTextFile(
            title: Self.title,
            lines: [.init(key: "address", value: "\(current.address)"), .init(key: "mac", value: current.mac)])
        saveFile(path, file.encoded()) { Log.warning("members: a clone of this machine would go unnoticed: \($0)") }
    }

    /// If the node file has a host name, an address on the default route's link stands for the machine.
    private func identity() throws(SystemError) -> MachineIdentity? {
        var netlink: NetlinkSocket = try NetlinkSocket()
        let addresses: [InterfaceAddress] = try netlink.addresses()
        if let raftAddress { return addresses.first { $0.address == raftAddress }.flatMap(MachineIdentity.init) }
        let gateways: [DefaultGateway] = try netlink.defaultGateways()
        let hostAddresses: Set<IPAddress> = addresses.hostAddresses
        let own: InterfaceAddress? = addresses.first { own in
            hostAddresses.contains(own.address) && gateways.contains { $0.interface == own.interface }
        }
        return own.flatMap(MachineIdentity.init)
    }

    private func load() -> MachineIdentity? {
        guard let bytes = try? readFile(path, limit: 1024),
            let text = try? ChecksummedTextFile.decode(bytes, title: Self.title),
            let address = try? IPAddress(text.value("address")), let mac = try? text.value("mac")
        else { return nil }
        return MachineIdentity(address: address, mac: mac)
    }
}
