import CLinux
import Glibc
import Posix
import Synchronization

/// Watches one interface for carrier and address changes through rtnetlink on a dedicated thread, and wakes the thread
/// that must react.
package final class LinkMonitor: Sendable {
    private let shared: Shared
    private let thread: Thread

    private final class Shared: Sendable {
        let interface: UInt32
        let name: String
        /// The index of another interface that now has this interface's name, or 0 if there is none.
        let replacement = Atomic<UInt32>(0)
        let hasCarrier: Atomic<Bool>
        let removals = Atomic<UInt64>(0)
        let additions = Atomic<UInt64>(0)
        let stop: WakeEvent
        let onChange: @Sendable () -> Void

        init(
            _ interface: UInt32, name: String, hasCarrier: Bool, onChange: @escaping @Sendable () -> Void
        ) throws(SystemError) {
            self.interface = interface
            self.name = name
            self.hasCarrier = Atomic(hasCarrier)
            self.onChange = onChange
            stop = try WakeEvent()
        }

        func handle(_ event: NetlinkEvent) {
            switch event {
            case .link(interface, let isUp):
                if hasCarrier.exchange(isUp, ordering: .acquiringAndReleasing) != isUp { onChange() }
            case .addressRemoved(_, interface):
                removals.add(1, ordering: .acquiringAndReleasing)
                onChange()
            case .link: checkForReplacement()
            case .address(let address):
                if address.isVirtual { return }
                additions.add(1, ordering: .acquiringAndReleasing)
                onChange()
            case .addressRemoved, .acknowledgement, .dumpDone, .route, .unresolvedNeighbour, .other: break
            }
        }

        /// Checks whether the monitored interface's name now refers to another index, which means that it was
        /// recreated. Only the name counts, because unrelated links come and go on container hosts.
        func checkForReplacement() {
            let index = if_nametoindex(name)
            guard index != 0, index != interface else { return }
            if replacement.exchange(index, ordering: .acquiringAndReleasing) != index { onChange() }
        }

        /// Handles a netlink receive buffer overrun. Events were lost, so anything may have changed.
        func handleOverrun() {
            if var socket = try? NetlinkSocket(), let isUp = try? socket.isUp(interface: interface) {
                handle(.link(interface: interface, isUp: isUp))
            }
            checkForReplacement()
            removals.add(1, ordering: .acquiringAndReleasing)
            additions.add(1, ordering: .acquiringAndReleasing)
            onChange()
        }
    }

    /// Starts monitoring. `onChange` runs on the monitor's thread when the carrier changes, an address is added or
    /// removed, or another interface takes over `name`.
    package init(interface: UInt32, name: String, onChange: @escaping @Sendable () -> Void) throws(SystemError) {
        let socket = try NetlinkSocket(groups: [.links, .ipv4Addresses, .ipv6Addresses]).take()
        var query = try NetlinkSocket()
        let shared = try Shared(
            interface, name: name, hasCarrier: query.isUp(interface: interface), onChange: onChange)
        self.shared = shared
        // The interface may have been recreated before the socket subscribed to link events.
        shared.checkForReplacement()
        thread = try Thread(name: "link", stackBytes: 256 << 10) { Self.watch(NetlinkSocket(owning: socket), shared) }
    }

    package var hasCarrier: Bool { shared.hasCarrier.load(ordering: .acquiring) }

    /// The new index of the interface if it was deleted and recreated, otherwise nil.
    package var replacement: UInt32? {
        let index = shared.replacement.load(ordering: .acquiring)
        return index == 0 ? nil : index
    }

    /// Counts the addresses that any process has removed from the interface.
    package var removals: UInt64 { shared.removals.load(ordering: .acquiring) }

    /// Counts the addresses added to any interface, except for virtual addresses that a node holds.
    package var additions: UInt64 { shared.additions.load(ordering: .acquiring) }

    package func stop() {
        shared.stop.signal()
        thread.join()
    }

    private static func watch(_ socket: consuming NetlinkSocket, _ shared: Shared) {
        while true {
            let ready = Poll.wait(forInput: [socket.raw, shared.stop.raw])
            if !ready[1].isEmpty { return }
            if ready[0].isEmpty { continue }
            do throws(SystemError) {
                for event in try socket.receive("watch the interface") { shared.handle(event) }
            } catch {
                if error.code == ENOBUFS { shared.handleOverrun() }
            }
        }
    }
}
