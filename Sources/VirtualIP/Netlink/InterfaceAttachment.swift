import Posix

/// All that is tied to an interface by its number: one that is deleted and made again under its name gets another.
final class InterfaceAttachment {
    let interface: UInt32
    let monitor: LinkMonitor
    let addresses: HeldAddresses
    let announcements: AnnouncementSocket
    let relay: ArrivalRelay
    let neighbours: NeighbourWatch

    /// `onChange` is called from other threads.
    init(
        _ interface: UInt32, name: String, _ netlink: consuming NetlinkSocket, onChange: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        self.interface = interface
        announcements = try AnnouncementSocket(interface: interface)
        let monitor = try LinkMonitor(interface: interface, name: name, onChange: onChange)
        let relay: ArrivalRelay
        let neighbours: NeighbourWatch
        do throws(SystemError) { relay = try ArrivalRelay(interface: interface) } catch {
            monitor.stop()
            throw error
        }
        do throws(SystemError) {
            neighbours = try NeighbourWatch(interface: interface, onChange: onChange)
        } catch {
            monitor.stop()
            relay.endSoon()
            throw error
        }
        do throws(SystemError) { addresses = try HeldAddresses(interface: interface, netlink) } catch {
            monitor.stop()
            relay.endSoon()
            neighbours.stop()
            throw error
        }
        self.monitor = monitor
        self.relay = relay
        self.neighbours = neighbours
    }

    /// Waits until nothing touches the interface any more, and what is kept for others is passed on.
    func stop() {
        monitor.stop()
        neighbours.stop()
        relay.stop()
        addresses.stop()
    }

    /// For an interface that is gone.
    func abandon() {
        monitor.stop()
        neighbours.stop()
        relay.endSoon()
        addresses.endSoon()
    }
}
