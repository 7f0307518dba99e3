import Posix

/// The sockets and threads that are bound to one interface index. An interface that is deleted and recreated gets a new
/// index, and needs a new instance.
final class InterfaceSocketsAndThreads {
    let interface: UInt32
    let monitor: LinkMonitor
    let addresses: AddressLifetimeRenewer
    let announcer: AddressAnnouncer
    let relay: HandoverPacketRelay
    let conflictMonitor: AddressConflictMonitor

    /// Opens the sockets and starts the threads that manage virtual addresses on one interface. `onChange` is called on
    /// those threads when the link, its addresses or an address conflict change.
    init(
        _ interface: UInt32, name: String, _ netlink: consuming NetlinkSocket, onChange: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        self.interface = interface
        announcer = try AddressAnnouncer(interface: interface)
        let monitor = try LinkMonitor(interface: interface, name: name, onChange: onChange)
        let relay: HandoverPacketRelay
        let conflictMonitor: AddressConflictMonitor
        do throws(SystemError) { relay = try HandoverPacketRelay(interface: interface) } catch {
            monitor.stop()
            throw error
        }
        do throws(SystemError) {
            conflictMonitor = try AddressConflictMonitor(interface: interface, onChange: onChange)
        } catch {
            monitor.stop()
            relay.stop()
            throw error
        }
        do throws(SystemError) { addresses = try AddressLifetimeRenewer(interface: interface, netlink) } catch {
            monitor.stop()
            relay.stop()
            conflictMonitor.stop()
            throw error
        }
        self.monitor = monitor
        self.relay = relay
        self.conflictMonitor = conflictMonitor
    }

    /// Stops all threads, and waits for those that monitor the link and renew addresses.
    func stop() {
        monitor.stop()
        conflictMonitor.stop()
        relay.stop()
        addresses.stop()
    }

    /// Stops all threads without waiting for pending address changes. Use this when the interface has been deleted.
    func abandon() {
        monitor.stop()
        conflictMonitor.stop()
        relay.stop()
        addresses.stopWithoutWaiting()
    }
}
